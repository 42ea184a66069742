// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/cronjob"
	"github.com/drover-dev/drover/internal/manager/config"
)

func (c *Controllers) addCronJob(cfg config.Controllers, client kubernetes.Interface) error {
	if !cfg.Runs("cronjob") {
		return nil
	}
	crons := c.cronJobConfig(cfg)
	crons.Marked = cfg.Manage == config.ManageMarked
	recorder := c.events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "cronjob-controller"})
	p, err := cronjob.New(crons, client, c.kinds, recorder, clock.RealClock{}, c.log.With("controller", "cronjob"))
	if err != nil {
		return err
	}
	c.add("cronjob", p)
	return nil
}

func (c *Controllers) addVCCronJob(cfg config.Controllers, d volcanoDeps) error {
	if cfg.Runs("cronvcjob") {
		p, err := cronjob.NewVolcano(c.cronJobConfig(cfg), d.kube, d.vc, d.caches, d.recorder, clock.RealClock{}, c.log.With("controller", "cronvcjob"))
		if err := d.add("cronvcjob", cronsServed, p, err); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controllers) cronJobConfig(cfg config.Controllers) cronjob.Config {
	return cronjob.Config{
		Workers: cfg.CronJobWorkers, Local: time.Local, NoObjectMetrics: cfg.NoCronJobMetrics, Namespaces: cfg.Namespaces,
		CRDsPending: installsDroverCRDs(cfg), Dependencies: &c.dependencies, BuiltInTTL: !cfg.Runs("job"),
	}
}
