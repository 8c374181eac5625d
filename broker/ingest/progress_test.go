package ingest

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressIsThatOfTheSlowestShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var available atomic.Bool
		p := open(t, newNetwork(3, func() fate {
			if available.Load() {
				return pass
			}
			return notLeader
		}), nil)
		defer p.Close()
		l, began := newLedger(), time.Now()
		for i := range 8 {
			publish(p, fmt.Sprint("d", i), 0, l.done(i))
			time.Sleep(time.Second)
		}
		if after := p.Progress().Sub(began); after < 0 || after >= time.Second {
			t.Errorf("progress %v after the first unanswered block, want its time", after)
		}
		available.Store(true)
		time.Sleep(time.Second)
		if at := p.Progress(); !at.IsZero() {
			t.Errorf("progress at %v with nothing under way, want the zero time", at)
		}
	})
}
