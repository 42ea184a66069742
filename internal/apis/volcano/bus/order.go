// SPDX-License-Identifier: Apache-2.0

package bus

import (
	"cmp"

	"k8s.io/apimachinery/pkg/util/resourceversion"
)

// Compare orders Commands as they were given. The times when they were made tell no more than the second: one that came later and went
// before another would have that obeyed twice.
func Compare(a, b *Command) int {
	if order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion); err == nil && order != 0 {
		return order
	}
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}
