package wal

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

func TestDeferrableEntriesShareASyncUntilAnotherEntryArrives(t *testing.T) {
	const deferrableBytes = 10
	for lastBytes, want := range map[int]time.Duration{deferrableBytes: 4 * time.Millisecond, 20: 2 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			cfg := memConfig(vfs.NewMem())
			cfg.Linger = -1
			cfg.DeferFor = 4 * time.Millisecond
			cfg.Deferrable = func(data []byte) bool { return len(data) == deferrableBytes }
			l := mustOpen(t, cfg)
			defer mustClose(t, l)
			mustStore(t, l.Group(9), entries(9, 1, 1, 1, 20))
			synctest.Wait()
			before, began := l.Position(), time.Now()
			var writers sync.WaitGroup
			for i, size := range []int{deferrableBytes, deferrableBytes, lastBytes} {
				writers.Go(func() {
					time.Sleep(time.Duration(i) * time.Millisecond)
					mustStore(t, l.Group(uint32(i)), entries(uint32(i), 1, 1, 1, size))
				})
			}
			writers.Wait()
			if commits := l.Position() - before; commits != 1 || time.Since(began) != want {
				t.Errorf("last entry of %d bytes: %d commits in %v, want one in %v", lastBytes, commits, time.Since(began), want)
			}
		})
	}
}
