// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	schedulerconfig "k8s.io/kubernetes/pkg/scheduler/apis/config"
	"k8s.io/kubernetes/pkg/scheduler/apis/config/scheme"
)

func TestTheManualRecommendsTheProfileThatRunsHere(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/volcano-queues.md")
	if err != nil {
		t.Fatal(err)
	}
	const header = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
	text := append([]byte(header), regexp.MustCompile("(?m)^profiles:\n[^`]+").Find(manual)...)
	decoded, _, err := scheme.Codecs.UniversalDecoder().Decode(text, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	profiles := decoded.(*schedulerconfig.KubeSchedulerConfiguration).Profiles
	here, recommended := volcanoProfile(&profiles[0]), profiles[len(profiles)-1]
	here.PluginConfig = slices.DeleteFunc(here.PluginConfig, func(c schedulerconfig.PluginConfig) bool { // unused arguments
		return !slices.ContainsFunc(here.Plugins.MultiPoint.Enabled, func(p schedulerconfig.Plugin) bool { return p.Name == c.Name })
	})
	byName := cmpopts.SortSlices(func(a, b schedulerconfig.PluginConfig) bool { return a.Name < b.Name })
	onlyEnabled := cmpopts.IgnoreFields(schedulerconfig.PluginSet{}, "Disabled")
	if diff := cmp.Diff(here, recommended, byName, onlyEnabled); diff != "" {
		t.Errorf("profile (-here +manual):\n%s", diff)
	}
}
