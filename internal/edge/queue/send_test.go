package queue

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
)

// NTP confirms the time in whichever goroutine reads the clock next, and no message need follow.
func TestConfirmationWithoutAMessageResumesSending(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.store(1)
		s.Connected()
		<-s.Ready()
		s.clock.confirm(time.Now(), 0)
		time.Sleep(2 * housekeepingInterval)
		if item, err := s.Next(true); item == nil || len(s.Ready()) == 0 {
			t.Errorf("got the item %v, the error %v and %d wake-ups", item, err, len(s.Ready()))
		}
	}, clockless)
}

func TestTimeInTheQueueCountsTowardsMessageExpiry(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for _, seconds := range []uint32{0, 30, 100} {
			s.must(s.Forward(t.Context(), &edge.Packet{Topic: "report", ExpirySeconds: seconds}))
		}
		time.Sleep(time.Minute + time.Second/2)
		s.drain()
		for i, want := range []uint32{0, 1, 40} {
			if got := s.packets[i].ExpirySeconds; got != want {
				t.Errorf("publish %d expires in %d s, want %d", i, got, want)
			}
		}
	}, clockless)
}

func TestAlertBeforeAForwardedPublishIsNotRepeated(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		<-s.publish("fault", 1, 0)
		s.status()
		s.must(s.Forward(t.Context(), &edge.Packet{Topic: "report"}))
		s.cutPower()
		s.boot()
		if s.drain() > 0 || len(s.packets) != 2 || s.announced != 1 {
			t.Errorf("%d events and %d local alerts, want 2 and 1", len(s.packets), s.announced)
		}
	})
}
