package wal

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEntriesLeaveTheCacheWithTheirAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := mustOpen(t, Config{Dir: t.TempDir(), SegmentBytes: 1 << 20, ScrubBytesPerSecond: -1})
		g := l.Group(1)
		cached := func() (first uint64, n int) {
			synctest.Wait()
			g.mu.RLock()
			defer g.mu.RUnlock()
			return g.cache.first, len(g.cache.recs)
		}
		for i := uint64(1); i <= 10; i++ {
			time.Sleep(cacheFor * 3 / 10)
			mustStore(t, g, entries(1, i, i, 1, 100))
		}
		if first, n := cached(); first != 7 || n != 4 {
			t.Errorf("a busy log has %d entries from %d on in its cache, want the last four", n, first)
		}
		time.Sleep(2 * cacheFor)
		if first, n := cached(); first != 10 || n != 1 {
			t.Errorf("an idle log has %d entries from %d on in its cache, want the last one", n, first)
		}
		wantEntries(t, g, 1, 10, 1, 100)
		mustStore(t, g, entries(1, 11, 11, 1, lastBytesMax))
		time.Sleep(2 * cacheFor)
		if first, n := cached(); n != 0 {
			t.Errorf("behind a large entry it has %d from %d on, want none", n, first)
		}
	})
}
