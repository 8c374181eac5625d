package queue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

func clockless(s *site) { s.clockless = true }

func TestPowerCutsLoseNoAcknowledgedMessage(t *testing.T) {
	for seed := range uint64(4) {
		withSite(t, func(t *testing.T, s *site) {
			s.random = rand.New(rand.NewPCG(seed, 2))
			for range 12 {
				s.deliver(s.random.IntN(12), s.random.IntN(3))
				time.Sleep(time.Duration(s.random.IntN(2000)) * time.Millisecond)
				// The power fails during a random sync, with publishes in flight.
				var syncs atomic.Int32
				syncs.Store(1 + s.random.Int32N(20))
				cut, stop := make(chan struct{}), s.stop
				s.stop = func() { close(cut); stop() }
				s.fs.SetHook(func(op vfs.Op) error {
					if op.Kind == vfs.OpSync && syncs.Add(-1) <= 0 {
						<-cut
					}
					return nil
				})
				for syncs.Load() > 0 {
					s.publish("d", 1+s.random.IntN(300), 64)
					time.Sleep(time.Millisecond)
				}
				s.cutPower()
				s.boot()
			}
			if missing, status := s.drain(), s.status(); missing > 0 || len(s.acked) < 5000 || len(status.Losses) > 0 {
				t.Errorf("seed %d: %d of %d messages are missing, status %+v", seed, missing, len(s.acked), status)
			}
			for i, n := range slices.Compact(slices.Sorted(slices.Values(s.order))) {
				if got := s.rows[n].Nulls; got != uint32(i+1) {
					t.Fatalf("seed %d: the processor counted message %d as %d", seed, i+1, got)
				}
			}
		}, clockless)
	}
}

func TestRestartResendsOnlyUnacknowledgedBatches(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("d", 5000, 0)
		s.drain()
		<-s.publish("d", 10, 0)
		s.deliver(1, 1)
		s.cutPower()
		s.boot()
		if backlog := s.status().Backlog; backlog != 10 || s.drain() > 0 || len(s.order) != 5020 {
			t.Errorf("the backlog was %d and %d messages were sent, want 10 and 5020", backlog, len(s.order))
		}
	})
}

func TestStoringContinuesThroughALongOutage(t *testing.T) {
	testenv.Long(t)
	withSite(t, func(t *testing.T, s *site) {
		for range 24 * 60 {
			<-s.publish("d", 20, 0)
			time.Sleep(time.Minute)
		}
		status, perMessage := s.status(), float64(s.log.Bytes(laneBacklog))/float64(s.next)
		if status.Backlog != uint64(s.next) || perMessage > 2 || s.drain() > 0 {
			t.Errorf("status %+v, %.1f bytes per message, %d of %d messages arrived", status, perMessage, len(s.rows), s.next)
		}
	})
}

func TestAlertsAndLiveDataPrecedeTheBacklog(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("d", 3000, 0)
		faulty := time.Now().Add(time.Second)
		time.Sleep(time.Second)
		<-s.publish("fault", 1, 0)
		<-s.publish("d", 3000, 0)
		s.must(s.Forward(t.Context(), &edge.Packet{Topic: "report"}))
		time.Sleep(time.Minute)
		s.must(s.ConfirmTime(time.Now(), 0))
		s.cutPower()
		s.boot()
		<-s.publish("d", 1, 0)
		s.drain()
		if len(s.packets) != 2 || s.announced != 1 || s.order[1] != -1 || slices.Index(s.order, 6001) > slices.Index(s.order, 0) {
			t.Fatalf("%d events, %d local alerts, order %v...", len(s.packets), s.announced, s.order[:5])
		}
		var alert edgeproto.Alert
		s.must(json.Unmarshal(s.packets[slices.IndexFunc(s.packets, func(p *edge.Packet) bool { return p.Topic != "report" })].Payload, &alert))
		if !alert.Past || time.UnixMicro(alert.Anomaly.Opened).Sub(faulty).Abs() > time.Millisecond || alert.Anomaly.Opened != s.rows[3000].Time {
			t.Errorf("got %+v, want a past alert at %d", alert, faulty.UnixMicro())
		}
	}, clockless)
}

func TestBacklogStaysInOrderOnlyIfTheClustersRulesNeedIt(t *testing.T) {
	for device, want := range map[string]bool{"monitored": false, "other": true} {
		withSite(t, func(t *testing.T, s *site) {
			<-s.publish(device, 5000, 0)
			s.cutPower()
			s.boot()
			s.SetClusterRules(true)
			<-s.publish("monitored", 1, 0)
			if s.drain() > 0 || slices.IsSorted(s.order) != want {
				t.Errorf("%s: %d messages, beginning with %v", device, len(s.order), s.order[:3])
			}
		})
	}
}

func TestNothingIsSentBeforeTheTimeIsKnown(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("d", 1, 0)
		s.cutPower()
		s.boot()
		received := time.Now()
		<-s.publish("d", 1, 0)
		time.Sleep(time.Hour)
		s.Connected()
		if item, _ := s.Next(true); item != nil {
			t.Fatal("a batch has unrepaired times")
		}
		s.drain()
		first, second := s.rows[0], s.rows[1]
		if !first.ClockUnset || second.ClockUnset || time.UnixMicro(second.Time).Sub(received).Abs() > time.Millisecond || (second.Time-first.Time)/1e6 != 20 {
			t.Errorf("got %+v and %+v, want an estimate and then %d", first, second, received.UnixMicro())
		}
	}, clockless)
}

func TestRetransmissionIsRecognizedAfterAPowerCut(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		send := func(dup bool) telemetry.Result {
			result := make(chan telemetry.Result, 1)
			p := telemetry.Publish{Client: "c", Device: "d", Topic: "devices/d/telemetry", QoS: 1, PacketID: 7, Dup: dup, Payload: []byte(`{"sensors":{"n":1}}`)}
			s.Publish(t.Context(), &p, func(r telemetry.Result) { result <- r })
			return <-result
		}
		send(false)
		s.drain()
		for range 2 {
			s.cutPower()
			s.boot()
		}
		if retry, fresh := send(true), send(false); retry.Duplicate != 1 || fresh.Applied != 1 || s.status().Backlog != 1 {
			t.Errorf("the retry gave %+v and an equal new message %+v", retry, fresh)
		}
	})
}

func TestFullQueueBlocksAndDrainsAgain(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for range 3 {
			for (<-s.publish("d", 20, 1000)).Refusal != telemetry.RefusalQuota {
				if bytes := s.log.DiskBytes(); bytes > sizeMin {
					t.Fatalf("the files have %d bytes", bytes)
				}
			}
			full := s.status()
			if missing, empty := s.drain(), s.status(); missing > 0 || len(full.Problems) != 1 || len(empty.Problems) != 0 || empty.QueueBytes > full.QueueBytes/4 {
				t.Fatalf("%d messages are missing; status %+v, then %+v", missing, full, empty)
			}
		}
	})
}

func TestDropOldestReportsExactlyTheDroppedMessages(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		began := time.Now()
		for range 500 {
			if r := <-s.publish("d", 20, 1000); r.Applied != 20 || s.log.DiskBytes() > sizeMin {
				t.Fatalf("result %+v with %d bytes of files", r, s.log.DiskBytes())
			}
			time.Sleep(time.Second)
		}
		s.cutPower()
		s.boot()
		missing, status := s.drain(), s.status()
		if missing == 0 || status.Dropped != missing || uint64(slices.Min(s.order)) != missing || len(status.Losses) != 1 {
			t.Fatalf("%d messages are missing, the oldest is %d, status %+v", missing, slices.Min(s.order), status)
		}
		if l := status.Losses[0]; l.From/1000 != began.UnixMilli() || l.To > s.rows[int(missing)].Time || l.To < s.rows[int(missing)].Time-2e6 {
			t.Errorf("loss %+v, the oldest stored message is from %d", l, s.rows[int(missing)].Time)
		}
	}, policy(DropOldest))
}

func TestFullDiskDelaysPublishesUntilTheBacklogIsSent(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for range 300 {
			<-s.publish("d", 20, 1000)
		}
		s.fillDisk()
		var waiting <-chan telemetry.Result
		for waiting == nil || len(waiting) > 0 {
			waiting = s.publish("d", 20, 1000)
			time.Sleep(2 * reclaimWait)
		}
		if problems := fmt.Sprint(s.status().Problems); !strings.Contains(problems, "the disk is full") {
			t.Errorf("problems: %s", problems)
		}
		s.deliver(1e9, 0)
		time.Sleep(time.Minute)
		if len(waiting) == 0 || (<-waiting).Applied != 20 || s.drain() > 0 {
			t.Errorf("the queue did not recover: %+v", s.status())
		}
	}, large)
}

// damage flips a bit in a record, and restarts.
func (s *site) damage(lane int, index uint64) *record {
	r, err := readRecord(s.log, lane, index)
	s.must(err)
	encoded := r.encode()
	s.cutPower()
	dir := filepath.Join(s.dir, "queue")
	names, err := s.fs.List(dir)
	s.must(err)
	for _, name := range names {
		s.must(s.fs.Mutate(filepath.Join(dir, name), func(b []byte) []byte {
			if i := bytes.Index(b, encoded); i >= 0 {
				b[i+len(encoded)/2] ^= 4
			}
			return b
		}))
	}
	s.boot()
	return r
}

func TestDamageCostsOnlyTheDamagedRecord(t *testing.T) {
	for name, c := range map[string]struct {
		lane  int
		index uint64
		lost  bool
	}{
		"first batch":      {laneBacklog, 1, true},
		"middle batch":     {laneBacklog, 2, true},
		"sealed journal":   {laneJournal, 3, false},
		"unsealed journal": {laneJournal, 78, true},
	} {
		withSite(t, func(t *testing.T, s *site) {
			for range 80 {
				<-s.publish("d", 100, 0)
			}
			s.status()
			want := s.damage(c.lane, c.index).messages
			if !c.lost {
				want = 0
			}
			<-s.publish("d", 100, 0)
			missing, losses, reported := s.drain(), s.status().Losses, uint64(0)
			for _, l := range losses {
				reported += l.Messages
			}
			if missing != want || reported != want || len(losses) == 0 {
				t.Errorf("%s: %d messages are missing, want %d; reported %+v", name, missing, want, losses)
			}
		})
	}
}

func TestNewMessagesSurviveTheLossOfOldState(t *testing.T) {
	for name, harm := range map[string]func(*site){
		"end of the journal": func(s *site) { s.damage(laneJournal, 3) },
		"whole log":          func(s *site) { s.stop(); s.fs = vfs.NewMem(); s.boot() },
		"snapshot":           func(s *site) { s.stop(); s.must(os.Truncate(s.worker.snapshotPath(), 5)); s.boot() },
	} {
		withSite(t, func(t *testing.T, s *site) {
			for range 3 {
				<-s.publish("d", 10, 0)
			}
			s.drain()
			harm(s)
			for range 5 {
				<-s.publish("d", 10, 0)
			}
			s.cutPower()
			s.boot()
			if missing := s.drain(); missing > 0 || len(s.order) != 80 || len(s.status().Losses) == 0 {
				t.Errorf("%s: %d messages are missing, %d were sent, status %+v", name, missing, len(s.order), s.status())
			}
		})
	}
}

func TestPanicOfTheProcessorDoesNotStopForwarding(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("panic", 2, 0)
		<-s.publish("d", 2, 0)
		if s.drain() > 0 || len(s.status().Problems) != 1 {
			t.Errorf("sent %v, status %+v", s.order, s.status())
		}
	})
}

func TestFlashWritesFollowCommitsAndStopWhenIdle(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		var syncs atomic.Int32
		time.Sleep(time.Minute)
		s.fs.SetHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync {
				syncs.Add(1)
			}
			return nil
		})
		for range 1000 {
			s.publish("d", 1, 0)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		s.drain()
		time.Sleep(time.Hour)
		busy := syncs.Swap(0)
		time.Sleep(time.Hour)
		if idle := syncs.Load(); busy > 20 || idle > 0 || len(s.rows) != 1000 {
			t.Errorf("%d syncs for %d messages, and %d when idle", busy, len(s.rows), idle)
		}
	}, func(s *site) { s.cfg.CommitDelay.Duration = 100 * time.Millisecond })
}

func TestNewerFormatIsRefused(t *testing.T) {
	if _, err := decodeState([]byte(`{"version":2,"done":{}}`)); err == nil || !strings.Contains(err.Error(), "upgrade sluice-edge") {
		t.Errorf("got %v", err)
	}
}
