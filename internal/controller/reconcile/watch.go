// SPDX-License-Identifier: Apache-2.0

package reconcile

import "k8s.io/client-go/tools/cache"

// Watch adds handler to informer, and makes the controller wait until the handler has seen the initial objects.
func (s *Spec) Watch(informer cache.SharedInformer, handler cache.ResourceEventHandler) error {
	registration, err := informer.AddEventHandler(handler)
	if err == nil {
		s.Synced = append(s.Synced, registration.HasSynced)
	}
	return err
}
