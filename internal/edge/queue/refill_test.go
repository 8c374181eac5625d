package queue

import (
	"bytes"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

func keepAnHour(s *site) { s.cfg.KeepDelivered.Duration = time.Hour }

// meet takes the first receipt of a connection after an election, and stores the next checkpoint.
func (s *site) meet(cluster string, checkpoint []byte) {
	destination := edgeproto.Destination{Cluster: cluster, Site: "plant"}
	s.must(s.Reconcile(s.Mark(), &edgeproto.Receipt{Destination: destination, Mark: checkpoint, Changed: true}))
	s.checkpoint()
}

func (s *site) checkpoint() []byte {
	s.must(s.Reconcile(s.Mark(), &edgeproto.Receipt{Stored: true}))
	return s.Mark()
}

// deliverBatches delivers batches of ten messages, and returns the checkpoint after them.
func (s *site) deliverBatches(batches int) []byte {
	for range batches {
		<-s.publish("d", 10, 0)
		s.drain()
	}
	return s.checkpoint()
}

// rollBack makes the cluster forget the messages from a number on.
func (s *site) rollBack(from int) {
	for n := from; n < s.next; n++ {
		delete(s.rows, n)
	}
	s.order = nil
}

func (s *site) stayOnline(d time.Duration) {
	s.Connected()
	time.Sleep(d)
	s.Disconnected()
}

func TestRefillIsQuietAndSurvivesAPowerCut(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.meet("first", nil)
		backup := s.deliverBatches(2)
		<-s.publish("fault", 10, 0)
		s.deliverBatches(4)
		s.rollBack(20)
		<-s.publish("d", 10, 0)
		time.Sleep(2 * time.Hour) // nothing expires during the outage
		s.meet("restored", backup)
		s.deliver(2, 1)
		time.Sleep(2 * housekeepingInterval)
		s.cutPower()
		s.boot()
		if missing := s.drain(); missing > 0 || len(s.order) != 70 || len(s.packets) != 10 || len(s.status().Losses) > 0 {
			t.Errorf("%d messages are missing, %d were sent, %d alerts, status %+v", missing, len(s.order), len(s.packets), s.status())
		}
		for n, m := range s.rows {
			if want := n >= 20 && n < 70; m.Refill != want || (m.Backfill == telemetry.BackfillQuiet) != want {
				t.Fatalf("message %d: %+v", n, m)
			}
		}
	}, keepAnHour, clockless)
}

func TestGapBeforeTheKeptBatchesIsReported(t *testing.T) {
	for _, cluster := range []string{"first", "restored"} { // disks that are rolled back keep the ID
		withSite(t, func(t *testing.T, s *site) {
			s.meet("first", nil)
			backup := s.deliverBatches(1)
			s.deliverBatches(2)
			s.stayOnline(40 * time.Minute)
			s.deliverBatches(3)
			s.stayOnline(40 * time.Minute)
			s.rollBack(10)
			s.meet(cluster, backup)
			missing, losses := s.drain(), s.status().Losses
			if missing != 20 || len(losses) != 1 || losses[0].Reason != edgeproto.LossRolledBack || losses[0].Messages != 20 {
				t.Errorf("%s: %d messages are missing, losses %+v", cluster, missing, losses)
			}
		}, keepAnHour)
	}
}

func TestBatchesOutliveTheirTimeUntilACheckpoint(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.meet("first", nil)
		s.store(1)
		s.drain()
		if s.stayOnline(2 * time.Minute); s.status().KeptBytes == 0 || !s.CheckpointDue() {
			t.Errorf("before the checkpoint: %+v", s.status())
		}
		s.checkpoint()
		if s.stayOnline(2 * time.Minute); s.status().KeptBytes != 0 || s.CheckpointDue() {
			t.Errorf("after the checkpoint: %+v", s.status())
		}
	})
}

func TestOnlyAPossibleLossCausesARefill(t *testing.T) {
	foreign := mark{laneLive: {Index: 2, Total: 7}}.encode()
	for name, c := range map[string]struct {
		site    string
		mark    []byte
		changed bool
		want    int
	}{
		"reconnect":       {"plant", nil, false, 0},
		"election":        {"plant", nil, true, 10},
		"mark of a clone": {"plant", foreign, true, 30},
		"another site":    {"mill", []byte{}, true, 0},
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.meet("first", nil)
			if checkpoint := s.deliverBatches(2); c.mark == nil {
				c.mark = checkpoint
			}
			<-s.publish("d", 10, 0)
			s.drain()
			s.order = nil
			destination := edgeproto.Destination{Cluster: "first", Site: c.site}
			s.must(s.Reconcile(s.Mark(), &edgeproto.Receipt{Destination: destination, Mark: c.mark, Changed: c.changed}))
			if s.drain(); len(s.order) != c.want || len(s.status().Losses) > 0 {
				t.Errorf("%s: %d messages were sent again, want %d; status %+v", name, len(s.order), c.want, s.status())
			}
		}, keepAnHour)
	}
}

func TestLateAcknowledgementDoesNotSkipTheRefill(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		backup := s.deliverBatches(1)
		s.deliverBatches(1)
		s.store(1)
		s.Connected()
		item, err := s.Next(true)
		s.must(err)
		s.meet("restored", backup)
		if s.Settle(item, nil); !bytes.Equal(s.Mark(), backup) {
			t.Errorf("the position is %v, want %v", decodeMark(s.Mark()), decodeMark(backup))
		}
	}, keepAnHour)
}

func TestKeptBatchesGiveWayToUndeliveredData(t *testing.T) {
	for _, whenFull := range []string{Block, DropOldest} {
		withSite(t, func(t *testing.T, s *site) {
			for range 8 {
				s.store(30)
				if missing, status := s.drain(), s.status(); missing > 0 || len(status.Losses)+len(status.Problems) > 0 {
					t.Fatalf("%s: %d messages are missing, status %+v", whenFull, missing, status)
				}
			}
			status := s.status()
			if s.trimmed(laneBacklog) == 0 || status.KeptBytes < status.QueueBytesMax/2 || s.log.DiskBytes() > sizeMin {
				t.Errorf("%s: the files have %d bytes, status %+v", whenFull, s.log.DiskBytes(), status)
			}
		}, keepAnHour, policy(whenFull))
	}
}
