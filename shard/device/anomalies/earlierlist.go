package anomalies

import (
	"cmp"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// This file has the list of alerts which only levels below feature.Minimum reach.
// Below feature.Alerting, each section of the list has its own limits and its own place in snapshots.

// alertsMax bounds the numbered alerts.
const alertsMax = 10_000

// quietEncoded flags a quiet finding in the index of its change.
const quietEncoded = 1 << 63

// evictNumbered drops the oldest numbered alert of a full section, even if it is open.
func (l *alerts) evictNumbered() {
	if l.next-l.base <= alertsMax {
		return
	}
	if a := l.at(l.base); a != nil {
		l.remove(a)
	}
	l.base++
}

// Evicting reports whether open alerts may have left the list.
func (s *State) Evicting() bool { return s.alerts.base > 1 }

// trimFindings removes findings that are done until at most n are listed, and reports whether it got there.
func (l *alerts) trimFindings(n int) bool {
	surplus := l.oldestDone(posted, l.counts[posted].listed-n)
	for _, a := range surplus {
		l.horizon = max(l.horizon, a.Opened)
	}
	l.remove(surplus...)
	return l.counts[posted].listed <= n
}

func (l *alerts) admitUntypedFinding(f *telemetry.Anomaly) Outcome {
	switch count := l.counts[posted]; {
	case f.Closed == 0 && count.open >= FindingsOpenMax:
		return FindingTooMany
	case !l.trimFindings(max(FindingsMax, count.listed) - 1): // merged shards may have more
		return FindingUnstored
	}
	return FindingOpened
}

func (l *alerts) appendNumbered(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(b, l.base), l.next-l.base)
	for seq := l.base; seq < l.next; seq++ {
		a := cmp.Or(l.at(seq), &alert{})
		b = appendAnomaly(wire.AppendUint(b, a.changed), &a.Anomaly)
	}
	return b
}

func (l *alerts) decodeNumbered(r *wire.Reader) {
	l.base = max(1, r.Uint())
	l.next = l.base
	for range r.Count(50) {
		if a := (alert{number: l.next, changed: r.Uint(), Anomaly: decodeAnomaly(r)}); a.ID != "" {
			l.insert(a)
		}
		l.next++
	}
}

// appendNamed omits empty parts at the end, so that the releases before them can read the snapshot.
func (l *alerts) appendNamed(b []byte) []byte {
	var tail []byte
	for a := range l.in(numbered) {
		if a.quiet {
			tail = wire.AppendUint(tail, a.number)
		}
	}
	if n := l.counts[ruled].listed; n > 0 {
		tail = wire.AppendUint(append(tail, 0), uint64(n))
		for a := range l.in(ruled) {
			tail = appendAnomaly(wire.AppendBool(wire.AppendUint(tail, a.changed), a.quiet), &a.Anomaly)
		}
	}
	if l.counts[posted].listed == 0 && l.horizon == 0 && len(tail) == 0 {
		return b
	}
	b = wire.AppendUint(wire.AppendInt(b, l.horizon), uint64(l.counts[posted].listed))
	for a := range l.in(posted) {
		changed := a.changed
		if a.quiet {
			changed |= quietEncoded
		}
		b = appendAnomaly(wire.AppendUint(b, changed), &a.Anomaly)
	}
	return append(b, tail...)
}

func (l *alerts) decodeNamed(r *wire.Reader) {
	if r.Len() == 0 {
		return
	}
	l.horizon = r.Int()
	for range r.Count(50) {
		changed := r.Uint()
		l.insert(alert{section: posted, changed: changed &^ quietEncoded, quiet: changed&quietEncoded != 0, Anomaly: decodeAnomaly(r)})
	}
	for r.Err() == nil && r.Len() > 0 && r.Rest()[0] != 0 {
		if a := l.at(r.Uint()); a != nil {
			a.quiet = true
		} else {
			r.Fail()
		}
	}
	if r.Len() == 0 {
		return
	}
	r.Byte()
	for range r.Count(51) {
		l.insert(alert{section: ruled, changed: r.Uint(), quiet: r.Bool(), Anomaly: decodeAnomaly(r)})
	}
}

// encodeAcks returns the snapshot section of acknowledgements, which is empty if there are none.
func (s *State) encodeAcks() (b []byte) {
	for a := range s.alerts.all {
		if a.AckedBy != "" {
			b = wire.AppendInt(wire.AppendString(wire.AppendString(b, a.ID), a.AckedBy), a.Acked)
		}
	}
	return b
}

func (s *State) decodeAcks(r *wire.Reader) error {
	byID := map[string]*alert{}
	for a := range s.alerts.all {
		if byID[a.ID] == nil { // the first, as in acknowledge
			byID[a.ID] = a
		}
	}
	for r.Err() == nil && r.Len() > 0 {
		if a := byID[r.String()]; a != nil {
			a.AckedBy, a.Acked = r.String(), r.Int()
		} else {
			r.Fail()
		}
	}
	return r.Err()
}
