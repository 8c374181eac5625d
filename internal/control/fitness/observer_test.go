package fitness

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestOverloadNeedsSaturationAndLatePeers(t *testing.T) {
	for _, c := range []struct {
		name      string
		saturated bool
		b, c      time.Duration
		want      bool
	}{
		{"all are late", true, lateSync, time.Second, true},
		{"spare CPU time", false, time.Second, time.Second, false},
		{"one peer could lead", true, time.Millisecond, time.Second, false},
		{"only the local disk is slow", true, time.Millisecond, time.Millisecond, false},
	} {
		o := newObserver()
		o.observe(sample{sync: time.Second, syncing: true, saturated: c.saturated, probes: map[telemetry.NodeID]probe{
			"b": {roundTrip: time.Millisecond, report: &Report{Sync: c.b}},
			"c": {roundTrip: time.Millisecond, report: &Report{Sync: c.c}},
		}})
		if got := o.overloaded(c.saturated); got != c.want {
			t.Errorf("%s: overloaded is %t, want %t", c.name, got, c.want)
		}
	}
}
