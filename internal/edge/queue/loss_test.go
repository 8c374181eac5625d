package queue

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

func TestDeletedFileIsReportedOnce(t *testing.T) {
	for name, remove := range map[string]func(*site){
		"queue":    func(s *site) { s.fs = vfs.NewMem() },
		"snapshot": func(s *site) { s.must(os.Remove(s.worker.snapshotPath())) },
	} {
		withSite(t, func(t *testing.T, s *site) {
			<-s.publish("d", 5000, 0) // the snapshot is older than all of them
			s.cutPower()
			remove(s)
			for range 2 {
				s.boot()
				if losses := s.status().Losses; len(losses) != 1 {
					t.Errorf("%s: losses %+v", name, losses)
				}
				s.cutPower()
			}
		})
	}
}

func TestQueueStartsAfterALossEvenIfNoSnapshotCanBeWritten(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("d", 10, 0)
		s.drain()
		s.stop()
		s.fs = vfs.NewMem()
		s.must(os.Mkdir(s.worker.snapshotPath()+".tmp", 0o700))
		s.boot()
		<-s.publish("d", 10, 0)
		image := s.fs.CrashClone(nil)
		s.stop()
		s.fs = image
		s.boot()
		if missing := s.drain(); missing > 0 {
			t.Errorf("%d messages are missing", missing)
		}
	})
}

// eraseFrom zeroes the log from a record to its end, as a card does that loses an erase block.
func (s *site) eraseFrom(lane int, index uint64) {
	r, err := readRecord(s.log, lane, index)
	s.must(err)
	s.stop()
	s.must(s.fs.Mutate(filepath.Join(s.dir, "queue", "0000000000000001.wal"), func(b []byte) []byte {
		start := bytes.Index(b, r.encode())
		if start < 0 {
			s.t.Fatal("the segment lacks the record")
		}
		clear(b[start:])
		return b
	}))
}

func TestErasedEndOfTheLogIsReportedAndCostsNoOtherRecord(t *testing.T) {
	for name, c := range map[string]struct {
		lane                    int
		index, records, missing uint64
	}{
		"journal": {laneJournal, 6, 6, 50},
		"batch":   {laneBacklog, 1, 1, 0},
	} {
		withSite(t, func(t *testing.T, s *site) {
			for range 10 {
				<-s.publish("d", 10, 0)
			}
			s.status()
			s.must(s.ConfigureProcessor(t.Context(), func() error { return nil })) // seals, and takes a snapshot
			s.status()
			s.eraseFrom(c.lane, c.index)
			for range 2 {
				s.boot()
				if missing, status := s.drain(), s.status(); missing != c.missing || status.Damaged != c.records || len(status.Losses) != 1 {
					t.Errorf("%s: %d messages are missing, status %+v", name, missing, status)
				}
				s.cutPower()
			}
		})
	}
}

func TestDamagedSegmentIsReportedOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.store(80)
		s.damage(laneBacklog, 1)
		want := s.status().Losses
		s.cutPower()
		s.boot()
		if got := s.status().Losses; len(got) != len(want) || len(s.log.Salvaged()) == 0 {
			t.Errorf("a restart changed the losses from %+v to %+v; the log reports %q", want, got, s.log.Salvaged())
		}
	}, large)
}

// The cluster takes messages of a device with equal stamps and values for duplicates.
func TestClockThatRepeatsATimeGivesDistinctStamps(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for _, ahead := range []time.Duration{2 * time.Hour, time.Hour} {
			s.skew.Store(ahead.Microseconds())
			for range 2 {
				<-s.publish("d", 1, 0)
				time.Sleep(30 * time.Minute)
			}
		}
		s.drain()
		if a, b := s.rows[0], s.rows[2]; a.Received == b.Received || (b.Time-a.Time+1e3)/1e6 != 3600 {
			t.Errorf("got %+v and %+v", a, b)
		}
	})
}

func TestSendingContinuesAfterTheClockIsPutBack(t *testing.T) {
	for _, back := range []time.Duration{3 * time.Second, time.Hour, 20 * 365 * 24 * time.Hour} {
		withSite(t, func(t *testing.T, s *site) {
			s.drain()
			s.skew.Store(-back.Microseconds())
			for n := range 2 {
				received := time.Now()
				<-s.publish("d", 1, 0)
				time.Sleep(time.Minute)
				if s.drain() > 0 || time.UnixMicro(s.rows[n].Time).Sub(received).Abs() > 2*time.Second { // the tolerance of the clock
					t.Errorf("%v back: message %d of %d has the time %d", back, n, received.UnixMicro(), s.rows[n].Time)
				}
				s.cutPower()
				s.boot()
			}
		})
	}
}
