// SPDX-License-Identifier: Apache-2.0

package archive

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/diagnosis"
)

// diagnosedPods is how many of the first, and of the last, failed pods of a run are read to diagnose it.
const diagnosedPods = 25

// diagnose returns the diagnosis of a stored run, or ErrNotFound.
func (read rowReader) diagnose(run types.UID, warnings ...Warning) (*diagnosis.Diagnosis, error) {
	workload, err := read.object(run)
	if err != nil {
		return nil, err
	}
	o := diagnosis.Observed{Workload: workload}
	for _, w := range warnings {
		o.Events = append(o.Events, w.Event(workload.(metav1.Object).GetNamespace()))
	}
	if f, ok := workload.(*flow.JobFlow); ok {
		var step types.UID
		const query = `SELECT uid FROM runs WHERE name = $1 AND namespace = $2 AND kind = 'vcjob' AND owner_name = $3 AND created >= $4
			ORDER BY started, id LIMIT 1`
		if err = read(query, []any{diagnosis.FailedStep(f), f.Namespace, f.Name, f.CreationTimestamp.Unix()}, []any{&step}, nil); step != "" {
			o.Step, err = read.diagnose(step, read.findings(step).Warnings...)
		}
		return diagnosis.Diagnose(o), err
	}
	pods, err := read.pods(run, "severity DESC, finished DESC", diagnosedPods)
	if len(pods) == diagnosedPods && err == nil {
		var first []*corev1.Pod
		first, err = read.pods(run, "severity DESC, finished", diagnosedPods)
		pods = append(pods, first...)
	}
	seen := map[types.UID]bool{}
	for _, pod := range pods {
		if !seen[pod.UID] && pod.Namespace == workload.(metav1.Object).GetNamespace() {
			o.Pods, seen[pod.UID] = append(o.Pods, pod), true
		}
	}
	d := diagnosis.Diagnose(o)
	if d != nil {
		d.Message = "" // it can quote the log, and lists are read without the permission for logs
	}
	return d, err
}

// storeDiagnosis updates the diagnosis of a run if it is stored and has failed, and then that of its JobFlow.
func (t *Tx) storeDiagnosis(run types.UID) error {
	var namespace, ownerKind, ownerName string
	var created int64
	const query = "SELECT namespace, owner_kind, owner_name, created FROM runs WHERE uid = $1 AND outcome = 'failed'"
	if failed, err := t.row(query, []any{run}, &namespace, &ownerKind, &ownerName, &created); !failed {
		return err
	}
	if err := t.updateDiagnosis(run); err != nil || ownerKind != "jobflow" {
		return err
	}
	const flowQuery = `SELECT uid FROM runs WHERE name = $1 AND namespace = $2 AND kind = 'jobflow' AND outcome = 'failed' AND started <= $3
		ORDER BY started DESC, id DESC LIMIT 1`
	if failed, err := t.row(flowQuery, []any{ownerName, namespace, created}, &run); !failed {
		return err
	}
	return t.updateDiagnosis(run)
}

func (t *Tx) updateDiagnosis(run types.UID) error {
	read := rowReader(t.rows)
	f := read.findings(run)
	var err error
	if f.Diagnosis, err = read.diagnose(run, f.Warnings...); err != nil {
		return err
	}
	if f.Diagnosis == nil { // lists would read the warnings as an empty diagnosis
		f.Warnings = nil
	}
	return t.putFindings(run, f)
}

// findings returns nothing on errors, as with schema version 1. In a transaction, the next statement reports them.
func (read rowReader) findings(run types.UID) findings {
	var stored *string
	_ = read("SELECT diagnosis FROM runs WHERE uid = $1", []any{run}, []any{&stored}, nil)
	return decodeFindings(stored)
}
