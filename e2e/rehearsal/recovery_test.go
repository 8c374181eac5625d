package rehearsal

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// awaitRecovery returns the time since which the cluster has been free of the alarms of a fault that began at from.
//
// Only the leader reports tier_failing, and only the next round of maintenance clears it. The alarm is therefore
// absent while another node briefly leads, and its absence proves nothing before nextRound.
func (j *journal) awaitRecovery(from, nextRound time.Time, awaitHealthy func() error) (time.Time, error) {
	err := awaitHealthy()
	recovered := time.Now()
	if err != nil || j.saw("tier_failing", from) != nil {
		return recovered, err
	}
	time.Sleep(time.Until(nextRound))
	err = awaitHealthy()
	if j.saw("tier_failing", recovered) == nil {
		recovered = time.Now()
	}
	return recovered, err
}

func TestRecoveryOutlastsAGapInTheTierAlarm(t *testing.T) {
	const (
		removed   = 10 // seconds, as are all times below
		nextRound = 160
		timeout   = 300
	)
	type period struct{ from, to int }
	for name, c := range map[string]struct {
		alarm       []period
		recovered   int
		fails       bool
		unexplained bool
	}{
		"no alarm":                       {recovered: removed},
		"cleared early":                  {alarm: []period{{5, 40}}, recovered: 40},
		"hidden by a leader transfer":    {alarm: []period{{5, 80}, {95, 172}}, recovered: 172},
		"returns after the next round":   {alarm: []period{{5, 80}, {200, 210}}, recovered: 80, unexplained: true},
		"returns and is never cleared":   {alarm: []period{{5, 80}, {95, 1000}}, recovered: nextRound + timeout, fails: true, unexplained: true},
		"first appears after a recovery": {alarm: []period{{95, 172}}, recovered: removed, unexplained: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
				raised := func() bool {
					for _, p := range c.alarm {
						if !time.Now().Before(at(p.from)) && time.Now().Before(at(p.to)) {
							return true
						}
					}
					return false
				}
				var j journal
				monitored := make(chan struct{})
				go func() {
					defer close(monitored)
					time.Sleep(time.Second / 2)
					for time.Now().Before(at(600)) {
						if raised() {
							j.add(incident{at: time.Now(), kind: "tier_failing", text: "simulated"})
						}
						time.Sleep(time.Second)
					}
				}()

				time.Sleep(time.Until(at(removed)))
				recovered, err := j.awaitRecovery(start, at(nextRound), func() error {
					for range timeout {
						if !raised() {
							return nil
						}
						time.Sleep(time.Second)
					}
					return errors.New("alarms remain")
				})
				j.explain(episode{"Bucket outage", start, recovered, []string{"tier_failing"}})
				<-monitored

				if !recovered.Equal(at(c.recovered)) || (err != nil) != c.fails {
					t.Errorf("recovered after %v with error %v, want %d s and failure=%v", recovered.Sub(start), err, c.recovered, c.fails)
				}
				if err := j.unexplained(); (err != nil) != c.unexplained {
					t.Errorf("unexplained incidents: %v, want some=%v", err, c.unexplained)
				}
			})
		})
	}
}
