package operations

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

func TestBriefSuspicionOfARespondingNodeRaisesNoAlarm(t *testing.T) {
	for name, tc := range map[string]struct {
		down, alarm     bool
		suspicion, wait time.Duration
	}{
		"busy":        {suspicion: time.Second, wait: time.Second},
		"blocked UDP": {suspicion: time.Hour, wait: suspicionTimeout, alarm: true},
		"killed":      {suspicion: time.Hour, down: true, alarm: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := open(t)
			if tc.down {
				c.node(2).handlers = nil
			}
			began := time.Now()
			c.node(0).Members = func() []gossip.Member {
				list := c.members()
				for i := range list {
					if list[i].Node == "n2" && time.Since(began) < tc.suspicion {
						list[i].State = gossip.Suspect
					}
				}
				return list
			}
			s, err := c.node(0).Status(t.Context())
			raised := slices.ContainsFunc(s.AlarmDetails, func(a alarm.Alarm) bool { return a.Code == alarm.NodeDown })
			if err != nil || raised != tc.alarm || time.Since(began) != tc.wait {
				t.Errorf("%s: got %q after %v, want %+v: %v", name, s.Alarms, time.Since(began), tc, err)
			}
		})
	}
}
