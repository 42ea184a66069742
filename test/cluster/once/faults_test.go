// SPDX-License-Identifier: Apache-2.0

package once

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

// quickRestarts is a kubelet configuration under which a killed container does not wait for minutes.
const quickRestarts = `
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 3s}`

// failWrites makes the API server answer Drover's writes to the resources with 500, until the returned function is called. It registers
// a webhook on a closed port of the node.
func failWrites(c *realcluster.Cluster, resources string) (restore func()) {
	c.Apply(fmt.Sprintf(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: fail-writes}
webhooks:
- name: fail-writes.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {url: "https://127.0.0.1:1"}
  matchConditions: [{name: drover, expression: "request.userInfo.username.endsWith(':%s')"}]
  rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: [%s]}]
`, droverAccount, resources), "--validate=false")
	return func() { c.Kubectl("delete", "validatingwebhookconfiguration", "fail-writes") }
}

// watchJobs starts watching a namespace. The returned function waits until n more Jobs have been created, or ctx is done.
func watchJobs(ctx context.Context, c *realcluster.Cluster, namespace string) (await func(n int) error, err error) {
	jobs := c.Client.BatchV1().Jobs(namespace)
	list, err := jobs.List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return nil, err
	}
	w, err := jobs.Watch(ctx, metav1.ListOptions{ResourceVersion: list.ResourceVersion})
	if err != nil {
		return nil, err
	}
	return func(n int) error {
		defer w.Stop()
		for event := range w.ResultChan() {
			if event.Type == watch.Added {
				n--
			}
			if n == 0 {
				return nil
			}
		}
		return fmt.Errorf("the watch has ended with %d Jobs to go", n)
	}, nil
}
