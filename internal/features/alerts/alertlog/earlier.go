package alertlog

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// This file serves feature levels below 16, and the senders of their releases.

// earlierClosedMax takes the place of ClosedMax.
const earlierClosedMax = 10_000

// trimOldest drops the oldest tenth of the closed alerts if there are too many.
func (l *Log) trimOldest() {
	if l.closed <= earlierClosedMax {
		return
	}
	closed := closedOf(slices.Collect(l.all()))
	slices.SortStableFunc(closed, func(a, b *entry) int { return cmp.Compare(a.Ended, b.Ended) })
	l.drop(closed[:len(closed)-earlierClosedMax*9/10])
}

// catchUp compares all entries with the list of anomalies, which evicts open ones below level 16. It runs a last time at
// that level, to give open alerts their attributes.
func (l *Log) catchUp(at device.At) {
	for e := range l.all() {
		if l.finished(e) {
			l.remove(e.ID)
		}
	}
	if l.anomalies.Evicting() {
		l.endEvicted(at)
	}
	if l.upgraded = at.Level >= feature.Alerting; !l.upgraded {
		return
	}
	for a := range l.anomalies.Announced {
		if e, ok := l.find(a.ID); ok && e.Kind == "" {
			l.update(at, a, anomaly.Updated)
		}
	}
}

// endEvicted closes alerts whose anomalies have left the list, because no event ever will.
func (l *Log) endEvicted(at device.At) {
	listed := map[string]bool{}
	for a := range l.anomalies.Announced {
		if !anomalies.IsRuleAlert(a) { // which are many, and never evicted
			listed[a.ID] = true
		}
	}
	for e := range l.all() {
		if e.Ended == 0 && !listed[e.ID] && !anomalies.IsRuleAlert(&e.Anomaly) {
			ended := *e
			ended.end(at)
			l.put(&ended)
			l.changed = at.Index
		}
	}
	l.trim(at, "")
}

// run answers a query without a cursor.
func (q *Query) run(entries []*entry) []byte {
	type due struct {
		*entry
		action Action
	}
	var unsent, news, repeats []due // items that need no delivery come first, or a failing receiver would keep them
	for _, e := range entries {
		switch action, repeat := q.decide(e); {
		case repeat:
			repeats = append(repeats, due{e, action})
		case action == Send:
			news = append(news, due{e, action})
		case action != none:
			unsent = append(unsent, due{e, action})
		}
	}
	all := slices.Concat(unsent, news, repeats)
	all = all[:min(len(all), ItemsMax)]
	b := wire.AppendUint(wire.AppendUint(nil, uint64(len(news)+len(repeats))), uint64(len(all)))
	for _, d := range all {
		b = q.appendItem(b, d.entry, d.action)
	}
	return b
}

// localLevel fixes the behaviour and the snapshot format of a Local.
const localLevel = feature.Alerting
