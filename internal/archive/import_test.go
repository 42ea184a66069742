// SPDX-License-Identifier: Apache-2.0

package archive_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	. "github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/podlogs"
)

func (f *fixture) export() []byte {
	var out bytes.Buffer
	_, err := f.Export(f.tb.Context(), &out)
	must(f.tb, err)
	return out.Bytes()
}

func (f *fixture) load(data []byte) error {
	export, err := OpenExport(bytes.NewReader(data))
	if err == nil {
		_, err = f.store.Import(f.tb.Context(), export)
	}
	return err
}

func unzip(tb testing.TB, data []byte) string {
	tb.Helper()
	r, err := gzip.NewReader(bytes.NewReader(data))
	must(tb, err)
	text, err := io.ReadAll(r)
	must(tb, err)
	return string(text)
}

func TestInterruptedImportShowsAGapAndCanBeRepeated(t *testing.T) {
	source := newFixture(t, newSQLite(t))
	source.putNamespace("uid", -1)
	source.putRuns("ns", 0, 200, 100)
	source.putRuns("ns", 200, 1, 3<<20) // several chunks
	data := source.export()
	inBothStores(t, func(t *testing.T, f *fixture) {
		const importing = "SELECT count(*) FROM gaps WHERE reason LIKE 'an import%'"
		if err := f.load(data[:len(data)-5]); !errors.Is(err, ErrBadExport) || f.column(importing) != "1" {
			t.Errorf("a truncated export: %v, with %s gaps", err, f.column(importing))
		}
		copied := newFixture(t, newSQLite(t))
		if must(t, copied.load(f.export())); !strings.Contains(copied.column("SELECT reason FROM gaps"), "incomplete") {
			t.Error("a copy of the incomplete archive has no gap")
		}
		must(t, f.load(data))
		back := newFixture(t, newSQLite(t))
		must(t, back.load(f.export()))
		want, err := source.Runs(t.Context(), Filter{})
		must(t, err)
		got, err := back.within(Namespace{Name: "ns", UID: "uid"}).Runs(t.Context(), Filter{Labels: "team=ns"})
		if diff := cmp.Diff(want, got); diff != "" || err != nil || f.column(importing) != "0" {
			t.Errorf("%v, %s gaps, runs (-want +got):\n%.2000s", err, f.column(importing), diff)
		}
		pod := newPod("ns200-pod", "ns200", 0, 1)
		wantLog, _ := source.log(pod, podlogs.Options{})
		if log, err := back.log(pod, podlogs.Options{}); err != nil || log != wantLog || log == "" {
			t.Errorf("%d bytes of %d, %v", len(log), len(wantLog), err)
		}
	})
}

// The fixture is an export of testdata/schema-1.db.gz. Later releases must keep reading it.
func TestExportOfVersion1ImportsWhole(t *testing.T) {
	data, err := os.ReadFile("testdata/export-1.jsonl.gz")
	must(t, err)
	inBothStores(t, func(t *testing.T, f *fixture) {
		must(t, f.load(data))
		checkSchema1(t, f.Reader)
	})
}

func TestNoTruncatedOrEditedExportVerifies(t *testing.T) {
	f := newFixture(t, newSQLite(t))
	f.putRuns("ns", 0, 1, 10)
	verify := func(data []byte) error {
		export, err := OpenExport(bytes.NewReader(data))
		if err == nil {
			_, err = export.Verify()
		}
		return err
	}
	data := f.export()
	must(t, verify(data))
	for n := range len(data) {
		if verify(data[:n]) == nil {
			t.Errorf("the first %d of %d bytes verify", n, len(data))
		}
	}
	text := unzip(t, data)
	for want, edited := range map[string]string{
		"checksum":       strings.Replace(text, "ns0", "ns1", 1),
		"last line is":   text[:strings.Index(text, `{"checksum"`)],
		"continues":      text + text,
		"upgrade Drover": strings.Replace(text, `"version":1`, `"version":2`, 1),
	} {
		var zipped bytes.Buffer
		w := gzip.NewWriter(&zipped)
		io.WriteString(w, edited)
		w.Close()
		if err := verify(zipped.Bytes()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
