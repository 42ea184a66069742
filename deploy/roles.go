// SPDX-License-Identifier: Apache-2.0

// Package deploy holds the kustomize manifests, Helm chart, CRDs and monitoring files for running Drover in a cluster.
package deploy

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

//go:embed base/rbac.yaml components/notifications/rbac.yaml components/install-crds/rbac.yaml overlays/volcano/rbac.yaml
var files embed.FS

// ClusterRoles returns the ClusterRoles of all controllers. The standalone cluster grants them to its own controllers.
// Their names get a prefix, so that the chart and the manifests can be installed on that cluster and removed again.
func ClusterRoles() ([]rbacv1.ClusterRole, error) {
	var roles []rbacv1.ClusterRole
	for _, name := range []string{"base/rbac.yaml", "components/notifications/rbac.yaml", "components/install-crds/rbac.yaml", "overlays/volcano/rbac.yaml"} {
		text, err := files.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", name, err)
		}
		decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), len(text))
		for {
			var role rbacv1.ClusterRole
			err := decoder.Decode(&role)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, fmt.Errorf("reading %s: %w", name, err)
			}
			if role.Kind == "ClusterRole" {
				role.Name = "standalone:" + role.Name
				roles = append(roles, role)
			}
		}
	}
	return roles, nil
}
