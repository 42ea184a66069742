// SPDX-License-Identifier: Apache-2.0

// Package volcano registers the Volcano API types of its subpackages: batch (Job, CronJob), bus (Command), scheduling
// (PodGroup, Queue) and flow (JobFlow, JobTemplate). They are independent Go types for Volcano's wire format, with the
// same JSON names, defaults and enumerations.
//
// The deep-copy functions and the CRDs in deploy/crds are generated from them. The controllers' logic is in core.
//
// Start reading at batch.Job, keys in package batch, and Scheme.
package volcano

//go:generate go run ../../../hack/crds

import (
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// AddToScheme makes s know every kind of the packages below.
func AddToScheme(s *runtime.Scheme) error {
	for _, add := range []func(*runtime.Scheme) error{batch.AddToScheme, bus.AddToScheme, scheduling.AddToScheme, flow.AddToScheme} {
		if err := add(s); err != nil {
			return err
		}
	}
	return nil
}

// NewScheme returns a scheme that knows the kinds of the packages below and no others.
func NewScheme() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(AddToScheme(s))
	return s
}
