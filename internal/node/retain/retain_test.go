// SPDX-License-Identifier: Apache-2.0

package retain

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// roomy bounds remove nothing.
var roomy = Bounds{Pods: 10, Bytes: 1 << 30, Age: time.Hour}

func failedPod(namespace, name string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace, Name: name, UID: types.UID("uid-" + name),
			OwnerReferences: []metav1.OwnerReference{{Kind: "Job", Name: "j", UID: "uid-j", Controller: new(true)}},
		},
		Status: corev1.PodStatus{Phase: corev1.PodFailed},
	}
}

// logsOf makes a directory of logs as a pod has it.
func logsOf(t *testing.T, pod *corev1.Pod) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), fmt.Sprintf("%s_%s_%s", pod.Namespace, pod.Name, pod.UID))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "log"), []byte(pod.Name), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func names(t *testing.T, s *Store, namespace string) []string {
	t.Helper()
	pods, err := s.Pods(namespace)
	if err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, p := range pods {
		list = append(list, p.Name)
	}
	slices.Sort(list)
	return list
}

func TestWhatIsKeptIsFoundAgain(t *testing.T) {
	dir := t.TempDir()
	s, err := New(dir, roomy)
	if err != nil {
		t.Fatal(err)
	}
	pod := failedPod("ns", "p")
	logs := logsOf(t, pod)
	if err := s.Keep(pod, logs, time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(logs); !os.IsNotExist(err) {
		t.Errorf("the directory of the logs is still there: %v", err)
	}
	if s, err = New(dir, roomy); err != nil { // as after a restart
		t.Fatal(err)
	}
	pods, err := s.Pods("ns")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]*corev1.Pod{pod}, pods); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	text, err := os.ReadFile(filepath.Join(s.dirOf(pod), "log"))
	if err != nil || string(text) != "p" {
		t.Errorf("log %q, %v", text, err)
	}
	if got := names(t, s, "n"); got != nil {
		t.Errorf("another namespace has %v", got)
	}
}

func TestOnlySoManyAreKeptAndOnlyForSoLong(t *testing.T) {
	now := time.Now()
	one, err := New(t.TempDir(), roomy)
	if err != nil {
		t.Fatal(err)
	}
	if err := one.Keep(failedPod("ns", "a"), logsOf(t, failedPod("ns", "a")), now); err != nil {
		t.Fatal(err)
	}
	size := one.bytes
	for name, tc := range map[string]struct {
		bounds Bounds
		little bool
		want   []string
	}{
		"within the bounds":         {roomy, false, []string{"a", "b", "c"}},
		"too many":                  {Bounds{2, 1 << 30, time.Hour}, false, []string{"b", "c"}},
		"too large":                 {Bounds{10, 2*size - 1, time.Hour}, false, []string{"c"}},
		"too old":                   {Bounds{10, 1 << 30, 25 * time.Minute}, false, []string{"b", "c"}},
		"the disk is nearly full":   {roomy, true, []string{"b", "c"}},
		"one that is over the top":  {Bounds{10, 1, time.Hour}, false, nil},
		"old ones, after a restart": {Bounds{10, 1 << 30, 15 * time.Minute}, false, []string{"c"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s, err := New(dir, roomy)
			if err != nil {
				t.Fatal(err)
			}
			for i, name := range []string{"a", "b", "c"} {
				pod, at := failedPod("ns", name), now.Add(time.Duration(10*i-30)*time.Minute)
				logs := logsOf(t, pod)
				if err := s.Keep(pod, logs, at); err != nil {
					t.Fatal(err)
				}
				if err := os.Chtimes(filepath.Join(s.dirOf(pod), recordName), at, at); err != nil {
					t.Fatal(err)
				}
			}
			if s, err = New(dir, tc.bounds); err != nil {
				t.Fatal(err)
			}
			if tc.little {
				if _, err := s.Reclaim(1); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Trim(now); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, names(t, s, "ns")); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestARecordThatWasCutShortHidesNoOther(t *testing.T) {
	dir := t.TempDir()
	s, err := New(dir, roomy)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b"} {
		pod := failedPod("ns", name)
		if err := s.Keep(pod, logsOf(t, pod), time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Truncate(filepath.Join(s.dirOf(failedPod("ns", "a")), recordName), 10); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"b"}, names(t, s, "ns")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAPodWithoutLogsIsNotKept(t *testing.T) {
	s, err := New(t.TempDir(), roomy)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Keep(failedPod("ns", "p"), filepath.Join(t.TempDir(), "none"), time.Now()); err != nil {
		t.Fatal(err)
	}
	if got := names(t, s, "ns"); got != nil {
		t.Errorf("kept %v", got)
	}
}

func TestWhoseLogsMayBeAskedFor(t *testing.T) {
	const annotation = "keep"
	end := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	ended := func(code int32) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: metav1.NewTime(end)}}
	}
	deleted := func(asked time.Time) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			grace := int64(30)
			at := metav1.NewTime(asked.Add(30 * time.Second))
			p.DeletionTimestamp, p.DeletionGracePeriodSeconds = &at, &grace
			p.Status.ContainerStatuses[0].State = ended(0)
		}
	}
	for name, tc := range map[string]struct {
		edit func(*corev1.Pod)
		want bool
	}{
		"one that failed":                         {func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, true},
		"one that runs":                           {func(*corev1.Pod) {}, false},
		"one that ended well":                     {func(p *corev1.Pod) { p.Status.ContainerStatuses[0].State = ended(0) }, false},
		"one that was killed":                     {func(p *corev1.Pod) { p.Status.ContainerStatuses[0].State = ended(143) }, true},
		"one that runs again":                     {func(p *corev1.Pod) { p.Status.ContainerStatuses[0].LastTerminationState = ended(1) }, true},
		"one that gave in when it was told to go": {deleted(end.Add(-time.Second)), true},
		"one that had ended before":               {deleted(end.Add(time.Minute)), false},
		"one that nobody owns":                    {func(p *corev1.Pod) { p.Status.Phase, p.OwnerReferences = corev1.PodFailed, nil }, false},
		"one that is not to be kept": {func(p *corev1.Pod) {
			p.Status.Phase, p.Annotations = corev1.PodFailed, map[string]string{annotation: "False"}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := failedPod("ns", "p")
			p.Status = corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{{}}}
			tc.edit(p)
			if got := Wanted(p, annotation); got != tc.want {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}
