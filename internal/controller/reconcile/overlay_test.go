// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
