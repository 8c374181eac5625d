package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/trace"
)

// lostValueAlarmFor is how long a lost value is an alarm. It outlasts the delay of the Prometheus alert SluiceStatusAlarm.
const lostValueAlarmFor = time.Hour

// lostValueAlarms reports that this node has recently acknowledged a message of which a value was replaced or dropped.
func (n *node) lostValueAlarms() []alarm.Alarm {
	since := clock.Now().Add(-lostValueAlarmFor).UnixMicro()
	recent := n.trace.Samples(trace.LostValue, func(s *trace.Sample) bool { return s.Last >= since })
	if len(recent) == 0 {
		return nil
	}
	first := slices.MinFunc(recent, func(a, b trace.Sample) int { return cmp.Compare(a.Sender, b.Sender) })
	return []alarm.Alarm{alarm.Newf(alarm.ValuesLost, "",
		"acknowledged messages were not stored in full, for example of device %q: %s", first.Sender, first.Text).Lasting(remaining(recent, since))}
}

// remaining returns the time until the latest of some samples is as old as since is now.
func remaining(samples []trace.Sample, since int64) time.Duration {
	latest := slices.MaxFunc(samples, func(a, b trace.Sample) int { return cmp.Compare(a.Last, b.Last) })
	return time.Duration(latest.Last-since) * time.Microsecond
}
