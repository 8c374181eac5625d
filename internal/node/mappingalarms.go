package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/trace"
)

// mergeAlarmFor is how long a merged series is an alarm. It outlasts the delay of the Prometheus alert SluiceStatusAlarm.
const mergeAlarmFor = time.Hour

// mergeAlarms reports that a mapping has recently stored several sources in one series.
func (n *node) mergeAlarms() []alarm.Alarm {
	since := clock.Now().Add(-mergeAlarmFor).UnixMicro()
	recent := n.trace.Samples(trace.MergedSeries, func(s *trace.Sample) bool { return s.Last >= since })
	if len(recent) == 0 {
		return nil
	}
	first := slices.MinFunc(recent, func(a, b trace.Sample) int {
		return cmp.Or(cmp.Compare(a.Sender, b.Sender), cmp.Compare(a.Topic, b.Topic))
	})
	return []alarm.Alarm{alarm.Newf(alarm.MergedSeries, "",
		"a mapping stores several sources in one series, for example of device %q on topic %q", first.Sender, first.Topic).Lasting(remaining(recent, since))}
}
