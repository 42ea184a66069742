// SPDX-License-Identifier: Apache-2.0

package app

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/config"
	"github.com/drover-dev/drover/internal/controller/cronjob"
)

func (c *Controllers) addCronJob(cfg config.Controllers, client kubernetes.Interface) error {
	// Where the cluster's own CronJob loop works, it cannot be told to spare one.
	if cfg.Runs("cronjob") && cfg.Manage != config.ManageMarked {
		crons := cronjob.CronJobConfig{Workers: cfg.CronJobWorkers, Local: time.Local}
		recorder := c.events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "cronjob-controller"})
		p, err := cronjob.NewCronJobController(crons, client, c.kinds, recorder, clock.RealClock{}, c.log.With("controller", "cronjob"))
		if err != nil {
			return err
		}
		c.add("cronjob", p)
	}
	if cfg.Runs("cronjob") && cfg.Manage == config.ManageMarked {
		c.log.Info("CronJobs are left to the cluster's own controller: it can be told to spare none, so they need --manage=all, and that one switched off")
	}
	return nil
}

func (c *Controllers) addVCCronJob(cfg config.Controllers, d volcanoDeps) error {
	if cfg.Runs("cronvcjob") {
		crons := cronjob.CronJobConfig{Workers: cfg.CronJobWorkers, Local: time.Local}
		p, err := cronjob.NewVCCronJobController(crons, d.vc, d.caches, d.recorder, clock.RealClock{}, c.log.With("controller", "cronvcjob"))
		if err := d.add("cronvcjob", cronsServed, p, err); err != nil {
			return err
		}
	}
	return nil
}
