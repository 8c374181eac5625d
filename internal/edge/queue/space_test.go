package queue

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

func large(s *site) { s.cfg.MaxSize = 64 << 20 }

func policy(whenFull string) func(*site) { return func(s *site) { s.cfg.WhenFull = whenFull } }

// fillDisk leaves the queue only the files that it has.
func (s *site) fillDisk() {
	s.fs.SetHook(func(op vfs.Op) error {
		if op.Kind == vfs.OpCreate && strings.Contains(op.Name, ".wal") {
			return syscall.ENOSPC
		}
		return nil
	})
}

// store publishes about 20 KB at a time, and requires each acknowledgement.
func (s *site) store(publishes int) {
	s.t.Helper()
	for range publishes {
		select {
		case r := <-s.publish("d", 20, 1000):
			if r.Applied != 20 {
				s.t.Fatalf("result %+v, status %+v", r, s.status())
			}
		case <-time.After(time.Minute):
			s.t.Fatalf("no acknowledgement, status %+v", s.status())
		}
		s.status()
	}
}

func TestShrinkingBelowTheJournalDoesNotBlock(t *testing.T) {
	for _, whenFull := range []string{Block, DropOldest} {
		withSite(t, func(t *testing.T, s *site) {
			s.store(140)
			if whenFull == Block {
				s.drain()
			}
			s.cfg.MaxSize = sizeMin
			s.Configure(s.cfg, time.Second)
			s.store(1)
			if missing := s.drain(); missing != s.status().Dropped || missing > uint64(s.next)/2 {
				t.Errorf("%s: %d of %d messages are missing, status %+v", whenFull, missing, s.next, s.status())
			}
		}, large, policy(whenFull))
	}
}

func TestForwardingContinuesOnAFullDisk(t *testing.T) {
	for _, whenFull := range []string{Block, DropOldest} {
		withSite(t, func(t *testing.T, s *site) {
			s.status()
			s.fillDisk()
			for range 30 {
				s.store(5)
				if missing := s.drain(); missing > 0 {
					t.Fatalf("%s: %d messages are missing", whenFull, missing)
				}
			}
		}, large, policy(whenFull))
	}
}

func TestFullDiskShortensTheJournalBeforeTheBacklog(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.store(150)
		s.fillDisk()
		s.store(250)
		if missing := s.drain(); missing == 0 || missing != s.status().Dropped || len(s.rows) < 150*20 {
			t.Errorf("%d messages arrived and %d are missing, status %+v", len(s.rows), missing, s.status())
		}
	}, large, policy(DropOldest))
}

func TestForwardedPublishesLeaveTheReserveToTheWorker(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.store(1)
		s.fillDisk()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		report := &edge.Packet{Topic: "report", Payload: make([]byte, 8000)}
		for ; !s.log.Full(); s.status() {
			s.must(s.Forward(ctx, report))
		}
		if s.Forward(ctx, report) == nil {
			t.Error("a publish was stored in the reserve")
		}
		for range 2 { // the second call waits for the first one's batch
			s.must(s.ConfigureProcessor(t.Context(), func() error { return nil }))
		}
		s.cutPower()
		s.fillDisk()
		s.boot()
		if missing := s.drain(); missing > 0 {
			t.Errorf("%d messages are missing after a start on the full disk", missing)
		}
	}, large)
}

func TestRestartsDoNotGrowAFullQueue(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for range 10 {
			for (<-s.publish("d", 20, 1000)).Applied > 0 {
				s.status()
			}
			s.cutPower()
			s.boot()
		}
		if bytes, missing := s.log.DiskBytes(), s.drain(); bytes > sizeMin || missing > 0 {
			t.Errorf("the files have %d bytes, and %d messages are missing", bytes, missing)
		}
	})
}

func TestOutdatedSnapshotIsReportedOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.status()
		s.must(os.Mkdir(s.worker.snapshotPath()+".tmp", 0o700)) // fails each snapshot, as a full disk does
		s.store(30)
		s.stop()
		s.must(os.Remove(s.worker.snapshotPath() + ".tmp"))
		s.boot()
		s.cutPower()
		s.boot()
		if losses := s.status().Losses; s.drain() > 0 || len(losses) != 1 {
			t.Errorf("losses: %+v", losses)
		}
	})
}

func TestLargestMessagesPassTheSmallestQueue(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		invalid := make([]byte, telemetry.WholeBytesMax) // a mapping can exceed the limit of payloads
		rand.NewChaCha8([32]byte{}).Read(invalid)
		sensors := make([]string, telemetry.SensorsMax)
		for i := range sensors {
			sensors[i] = fmt.Sprintf(`"s%x":%v`, invalid[63*i:63*(i+1)], s.random.Float64())
		}
		valid := []byte(`{"sensors":{` + strings.Join(sensors, ",") + `}}`)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for i := range 24 {
			result := make(chan telemetry.Result, 1)
			s.Publish(ctx, &telemetry.Publish{Device: "d", Payload: [][]byte{invalid, valid}[i%2]}, func(r telemetry.Result) { result <- r })
			if r := <-result; r.Applied != i%2 || r.Quarantined != 1-i%2 {
				t.Fatalf("publish %d: %+v", i, r)
			}
		}
		if status := s.status(); status.Damaged > 0 || status.Dropped == 0 || status.Dropped+status.Backlog != 24 {
			t.Errorf("status: %+v", status)
		}
	}, policy(DropOldest))
}
