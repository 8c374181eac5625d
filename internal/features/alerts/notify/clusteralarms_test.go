package notify

import (
	"os"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

const forClusterAlarms = webhookType + `,"match":{"kinds":["cluster"]}`

func (c *testCluster) expectResolved(within time.Duration) {
	c.Helper()
	if got := c.expect(1, within)[0]; len(got.Alerts) != 1 || got.Alerts[0].Status != "resolved" {
		c.Errorf("got %s, want one resolved alert", got.body)
	}
}

func TestTheEndOfAnAlarmIsSentAlthoughItsSenderHasRestarted(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		write(c, &c.leader, "")
		write(c, &c.alarms, []alarm.Alarm{alarm.New(alarm.QuorumLost, "", "no quorum")})
		c.expect(1, time.Minute)
		c.stops["n1"]()
		c.start("n1")
		write(c, &c.alarms, nil)
		write(c, &c.leader, "n0")
		c.expectResolved(2 * time.Minute)
		if left, err := os.ReadDir(c.dir); len(left) > 0 || err != nil {
			c.Errorf("files are left: %v, %v", left, err)
		}
	}, forClusterAlarms)
}

func TestAnAlarmIsNotResolvedWhileANewLeaderSuspectsItsCause(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		write(c, &c.alarms, []alarm.Alarm{alarm.New(alarm.CleanupFailing, "", "failing")})
		c.expect(1, time.Minute)
		write(c, &c.suspected, alarm.CleanupFailing)
		write(c, &c.alarms, nil)
		c.expect(0, 10*time.Minute)
		write(c, &c.suspected, "")
		c.expectResolved(time.Minute)
	}, forClusterAlarms)
}
