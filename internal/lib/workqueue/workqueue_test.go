package workqueue

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestBlockedTasksDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[int]
		var begun atomic.Int64
		release := make(chan struct{})
		const tasks = 1000
		for i := range tasks {
			q.Go(func(i int) {
				begun.Add(1)
				if i%3 != 0 {
					<-release
				}
			}, i)
		}
		synctest.Wait()
		if n := begun.Load(); n != tasks {
			t.Errorf("%d of %d tasks have begun", n, tasks)
		}
		close(release)
	})
}

func TestEachTaskRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[*atomic.Int64]
		runs := make([]atomic.Int64, 8*keptMax)
		var adders sync.WaitGroup
		for part := range 8 {
			adders.Go(func() {
				for i := range keptMax {
					q.Go(func(n *atomic.Int64) { n.Add(1) }, &runs[part*keptMax+i])
				}
			})
		}
		adders.Wait()
		synctest.Wait()
		for i := range runs {
			if n := runs[i].Load(); n != 1 {
				t.Fatalf("task %d ran %d times", i, n)
			}
		}
		if q.pending != 0 || cap(q.tasks) > keptMax {
			t.Errorf("an empty queue has %d pending goroutines and room for %d tasks", q.pending, cap(q.tasks))
		}
	})
}

func TestAQueueThatIsNeverEmptyDoesNotGrow(t *testing.T) {
	q := Queue[int]{pending: 1} // no goroutine starts
	for i := range 100_000 {
		q.Go(nil, i)
		if i < 10 {
			continue
		}
		if got := q.takeLocked().arg; got != i-10 {
			t.Fatalf("took task %d, want %d", got, i-10)
		}
	}
	if cap(q.tasks) > 100 {
		t.Errorf("room for %d tasks, of which 10 wait", cap(q.tasks))
	}
}
