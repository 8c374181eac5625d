package notify

import (
	"fmt"
	"testing"
	"time"
)

func TestHistoryIsBoundedAndAnOutageIsOneEntry(t *testing.T) {
	inCluster(t, func(c *testCluster, s *Service) {
		for i := range historyMax + 1 {
			c.raise(fmt.Sprint("early", i, "-"), 1, "warm", "Oslo", 50)
			c.after(time.Minute)
		}
		write(c, &c.respond, always(502))
		c.raise("late", 1, "warm", "Oslo", 50)
		c.after(5 * time.Minute)
		status := s.statuses()["r0"]
		recent := *status.Recent
		if len(recent) != historyMax || status.Since == nil {
			t.Fatalf("%d entries since %v, want %d", len(recent), status.Since, historyMax)
		}
		if outage := recent[0]; outage.Delivered || outage.Attempts < 2 || outage.Error == "" {
			t.Errorf("the outage is %+v, want several failed attempts", outage)
		}
		if sent := recent[1]; !sent.Delivered || sent.Alerts != 1 || sent.AlertID == "" {
			t.Errorf("the entry before the outage is %+v, want a delivered alert", sent)
		}
	}, webhookType)
}
