// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestOverlayHoldsAWriteUntilTheCacheHasIt(t *testing.T) {
	at := func(version string) *metav1.ObjectMeta { return &metav1.ObjectMeta{ResourceVersion: version} }
	var o Overlay[*metav1.ObjectMeta]
	written, later := at("10"), at("11")
	o.RecordWrite(written)
	if o.Newest(nil) != written || o.Newest(at("9")) != written {
		t.Error("a stale cache hides the write")
	}
	if o.Newest(later) != later || o.Newest(nil) != nil {
		t.Error("the write outlives a newer cached version")
	}
	o.RecordRead(later)
	if !o.IsOwnWrite(at("10")) || o.IsOwnWrite(later) {
		t.Error("want only version 10 to be an own write")
	}
}

func TestOverlayStillHidesAStaleReadAfterTheWatchEvent(t *testing.T) {
	var o Overlay[*metav1.ObjectMeta]
	o.RecordWrite(&metav1.ObjectMeta{ResourceVersion: "10"})
	cached := &metav1.ObjectMeta{ResourceVersion: "10"}
	if !o.IsOwnWrite(cached) || o.Newest(&metav1.ObjectMeta{ResourceVersion: "9"}) != cached {
		t.Error("want the cache's copy of the write")
	}
}

func podAt(name, uid, version string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(uid), ResourceVersion: version}}
}

func describe(pods []*corev1.Pod) (text string) {
	for _, p := range pods {
		text += p.Name + "@" + p.ResourceVersion + " "
	}
	return strings.TrimSpace(text)
}

func TestMergeShowsWritesUntilTheCacheHasPassedThem(t *testing.T) {
	var o Overlay[*corev1.Pod]
	o.RecordWrite(podAt("updated", "u", "11"))
	o.RecordWrite(podAt("lost", "l", "12"))
	o.RecordWrite(podAt("created", "c", "13"))
	o.RecordWrite(podAt("replaced", "r", "14"))
	for _, step := range []struct {
		seen          string
		cached        []*corev1.Pod
		current, lost string
	}{
		{"10", []*corev1.Pod{podAt("updated", "u", "5")}, "updated@11 created@13 lost@12 replaced@14", ""},
		{"12", []*corev1.Pod{podAt("updated", "u", "11")}, "updated@11 created@13 replaced@14", "lost@12"},
		{"20", []*corev1.Pod{podAt("created", "c", "15"), podAt("replaced", "r2", "20")}, "created@15 replaced@20", "replaced@14"},
	} {
		current, lost := o.Merge(step.cached, step.seen)
		if describe(current) != step.current || describe(lost) != step.lost {
			t.Errorf("at version %s: %q, and lost %q; want %q and %q", step.seen, describe(current), describe(lost), step.current, step.lost)
		}
	}
	if o.Len() != 0 {
		t.Errorf("%d entries are left", o.Len())
	}
}

func TestADeletedObjectIsHiddenButItsSuccessorIsNot(t *testing.T) {
	var o Overlay[*corev1.Pod]
	o.Mark("old", Deleted, "")
	o.Mark("old", Created, "")
	if got := describe(o.Undeleted([]*corev1.Pod{podAt("a", "old", "1"), podAt("b", "b", "2")})); got != "b@2" {
		t.Errorf("while the cache has it: %q", got)
	}
	if got := describe(o.Undeleted([]*corev1.Pod{podAt("a", "new", "4")})); got != "a@4" {
		t.Errorf("after it was replaced: %q", got)
	}
	if !o.Unmark("old", Created) || o.Len() != 0 {
		t.Errorf("the other mark was dropped, or %d entries are left", o.Len())
	}
}
