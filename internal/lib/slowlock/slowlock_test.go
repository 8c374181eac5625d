package slowlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeAdvancesWhileCallersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		slow := OnceValues(func() (int, error) {
			calls++
			time.Sleep(time.Hour)
			return calls, nil
		})
		began := time.Now()
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				if got, _ := slow(); got != 1 || time.Since(began) != time.Hour {
					t.Errorf("call %d has returned after %v, want the first after an hour", got, time.Since(began))
				}
			})
		}
		callers.Wait()
	})
}
