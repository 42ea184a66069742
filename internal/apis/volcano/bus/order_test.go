// SPDX-License-Identifier: Apache-2.0

package bus

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCommandsOfOneSecondKeepTheirOrder(t *testing.T) {
	at := func(second int64, version, name string) *Command {
		return &Command{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: version, CreationTimestamp: metav1.NewTime(time.Unix(second, 0))}}
	}
	got := []*Command{at(5, "100", "a-abort"), at(5, "99", "b-resume"), at(4, "98", "c"), at(5, "", "e"), at(5, "", "d")}
	slices.SortFunc(got[:3], Compare)
	slices.SortFunc(got[3:], Compare)
	var names []string
	for _, c := range got {
		names = append(names, c.Name)
	}
	if want := []string{"c", "b-resume", "a-abort", "d", "e"}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
}
