// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// BenchmarkAnHourOfManyCronJobs simulates an hour in which each of 100,000 CronJobs runs once, at different minutes. It
// reports the memory per CronJob, excluding the cached object, and the cost of a run, excluding requests.
func BenchmarkAnHourOfManyCronJobs(b *testing.B) {
	const n = 100_000
	clock := clocktesting.NewFakeClock(reconciletest.Start)
	c := newController(batchCronKind(), Config{}, &noopAPI{clock: clock}, noEvents{}, clock, slog.New(slog.DiscardHandler))
	defer c.queue.ShutDown()
	crons := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	jobs := cache.NewIndexer(cache.MetaNamespaceKeyFunc, batchCronKind().indexers())
	c.crons, c.jobs = crons, jobs
	for i := range n {
		cron := aCronJob(fmt.Sprintf("c%d", i), fmt.Sprintf("%d * * * *", i%60), withLimits(1, 1))
		cron.UID, cron.ResourceVersion = types.UID(fmt.Sprintf("%08d-uid", i)), "1"
		cron.CreationTimestamp = metav1.NewTime(reconciletest.Start)
		if err := crons.Add(cron); err != nil {
			b.Fatal(err)
		}
	}
	before := heapInUse()
	turns := 0
	work := func() {
		for c.queue.Len() > 0 {
			key, _ := c.queue.Get()
			if err := c.sync(b.Context(), key); err != nil {
				b.Fatal(err)
			}
			c.queue.Done(key)
			turns++
		}
	}
	for _, o := range crons.List() {
		c.enqueue(o.(*batchv1.CronJob))
	}
	work()
	b.ReportMetric(float64(heapInUse()-before)/n, "B/cronjob-idle")
	turns = 0
	begin := time.Now()
	for range b.N {
		for end := clock.Now().Add(time.Hour); clock.Now().Before(end); {
			clock.SetTime(clock.Now().Add(time.Second))
			c.alarms.fire(clock.Now(), c.queue)
			work()
		}
	}
	b.ReportMetric(float64(time.Since(begin).Microseconds())/float64(b.N)/n, "µs/due")
	b.ReportMetric(float64(turns)/float64(b.N)/n, "turns/due")
	b.ReportMetric(float64(heapInUse()-before)/n, "B/cronjob")
	runtime.KeepAlive(c)
}

func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// noopAPI accepts every request and stores nothing.
type noopAPI struct {
	clock   *clocktesting.FakeClock
	version int
}

func (a *noopAPI) next() string {
	a.version++
	return strconv.Itoa(a.version + 1)
}

func (a *noopAPI) CronJob(context.Context, string, string) (*batchv1.CronJob, error) {
	panic("nobody else writes")
}

func (a *noopAPI) StoreCronStatus(context.Context, *batchv1.CronJob, *batchv1.CronJob) (string, error) {
	return a.next(), nil
}

func (a *noopAPI) Job(_ context.Context, namespace, name string) (*batchv1.Job, error) {
	return &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(name)}}, nil
}

func (a *noopAPI) CreateJob(_ context.Context, j *batchv1.Job) (*batchv1.Job, error) {
	meta := j.ObjectMeta
	meta.UID, meta.ResourceVersion, meta.CreationTimestamp = types.UID(j.Name), a.next(), metav1.NewTime(a.clock.Now())
	return &batchv1.Job{ObjectMeta: meta}, nil
}

func (a *noopAPI) DeleteJobWithPods(context.Context, string, string, types.UID) error { return nil }
