// SPDX-License-Identifier: Apache-2.0

package reconcile

import "slices"

// maxOvercommit is how far guaranteed shares may exceed a budget in total. It protects the API server when
// thousands of namespaces have work at once.
const maxOvercommit = 256

// shares divides a concurrency budget between namespaces, round-robin. W holds the waiting work of one namespace.
//
// One namespace may use half of the budget. Every request of its burst lengthens the API server's response time for the others.
// That cap alone would let two namespaces behind a slow webhook fill the budget, and running work cannot be preempted. So every
// namespace is also guaranteed an equal share (at least 1), even while others hold the whole budget.
//
// It is not safe for concurrent use.
type shares[W any] struct {
	budget  int
	running int
	active  map[string]*share[W] // namespaces with waiting or running work
	ring    []*share[W]          // namespaces with waiting work, next first
}

type share[W any] struct {
	work             W
	waiting, running int
}

func newShares[W any](budget int) shares[W] {
	return shares[W]{budget: max(1, budget), active: map[string]*share[W]{}}
}

// add counts one more waiting item, which the caller stores in the result.
func (s *shares[W]) add(namespace string) *W {
	ns := s.active[namespace]
	if ns == nil {
		ns = &share[W]{}
		s.active[namespace] = ns
	}
	if ns.waiting++; ns.waiting == 1 {
		s.ring = append(s.ring, ns)
	}
	return &ns.work
}

// start counts one waiting item as running, which the caller removes from the result. It returns nil if none may run.
func (s *shares[W]) start() *W {
	if len(s.ring) == 0 || s.running >= s.budget+maxOvercommit {
		return nil
	}
	guaranteed := max(1, s.budget/len(s.active))
	i := slices.IndexFunc(s.ring, func(ns *share[W]) bool {
		return 2*ns.running < s.budget && (s.running < s.budget || ns.running < guaranteed)
	})
	if i < 0 {
		return nil
	}
	ns := s.ring[i]
	s.ring = slices.Delete(s.ring, i, i+1)
	s.running++
	ns.running++
	if ns.waiting--; ns.waiting > 0 {
		s.ring = append(s.ring, ns)
	}
	return &ns.work
}

// finish releases one running item.
func (s *shares[W]) finish(namespace string) {
	ns := s.active[namespace]
	s.running--
	if ns.running--; ns.running == 0 && ns.waiting == 0 {
		delete(s.active, namespace)
	}
}
