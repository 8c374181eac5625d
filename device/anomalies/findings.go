package anomalies

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// FindingsMax bounds the findings that a shard lists, to 3 MB at worst; older ones are in the store.
	FindingsMax = 5000
	// FindingsOpenMax of them may be open. The rest is room for those that are over.
	FindingsOpenMax = 4000
)

// Outcome is what became of a finding that was posted.
type Outcome byte

// The outcomes, by their numbers in a response.
const (
	FindingOpened     Outcome = iota // it is new, and may be over already
	FindingChanged                   // it is worse than it was
	FindingClosed                    // it was open
	FindingRepeated                  // it says nothing new
	FindingNormal                    // an operator has called it normal, and it stays as it is
	FindingSuppressed                // its device is under maintenance or out of service
	FindingUnknown                   // its device is
	FindingTooOld                    // whether it is a repeat is not remembered
	FindingTooMany                   // are open
	FindingUnstored                  // none can leave the list until the store has it
)

// findings are the anomalies that other programs have reported. They have a list of their own, so that a program that
// runs wild pushes none of the detectors' anomalies out.
type findings struct {
	list    sorted
	open    map[string]sorted // by device
	opened  int               // in open
	horizon int64             // the latest opening of those that have left the list
}

// sorted are findings by opening and id.
type sorted []*alert

func (l sorted) search(a *telemetry.Anomaly) (int, bool) {
	return slices.BinarySearchFunc(l, a, func(x *alert, a *telemetry.Anomaly) int {
		return cmp.Or(cmp.Compare(x.Opened, a.Opened), strings.Compare(x.ID, a.ID))
	})
}

func (l sorted) with(a *alert) sorted {
	i, _ := l.search(&a.Anomaly)
	return slices.Insert(l, i, a)
}

func (f *findings) add(a *alert) {
	f.list = f.list.with(a)
	if a.Closed != 0 {
		return
	}
	if f.open == nil {
		f.open = map[string]sorted{}
	}
	f.open[a.Device] = f.open[a.Device].with(a)
	f.opened++
}

// close ends one that is open.
func (f *findings) close(a *alert, time int64) {
	a.Closed = max(a.Opened, time)
	f.opened--
	if f.open[a.Device] = slices.DeleteFunc(f.open[a.Device], func(x *alert) bool { return x == a }); len(f.open[a.Device]) == 0 {
		delete(f.open, a.Device)
	}
}

// trim lets the oldest that are over and stored leave until there are at most n, and reports whether it got there.
func (f *findings) trim(n int) bool {
	for i := 0; len(f.list) > n && i < len(f.list); {
		if a := f.list[i]; a.Closed != 0 && a.changed == 0 {
			f.horizon, f.list = max(f.horizon, a.Opened), slices.Delete(f.list, i, i+1)
		} else {
			i++
		}
	}
	return len(f.list) <= n
}

// Post reports findings of a shard's devices, whose ids are those of telemetry.FindingID. The response has an Outcome for each.
func Post(list []telemetry.Anomaly) []byte {
	return AppendList(append(device.Request(Kind, feature.Operations), controlPost), list)
}

// PostQuiet is Post for findings in imported history. Receivers are never notified of the findings that it opens.
func PostQuiet(list []telemetry.Anomaly) []byte {
	return AppendList(append(device.Request(Kind, feature.Derived), controlPostQuiet), list)
}

func (s *State) post(at device.At, list []telemetry.Anomaly, quiet bool) []byte {
	response := make([]byte, len(list))
	for i := range list {
		if n, ok := s.findings.list.search(&list[i]); ok {
			response[i] = byte(s.updateFinding(at, s.findings.list[n], &list[i]))
		} else {
			response[i] = byte(s.openFinding(at, &list[i], quiet))
		}
	}
	return response
}

func (s *State) openFinding(at device.At, f *telemetry.Anomaly, quiet bool) Outcome {
	dev, known := s.devices.Find(f.Device)
	switch {
	case !known:
		return FindingUnknown
	case at.Now < s.watches.Peek(dev).until || s.Muted(f.Device):
		return FindingSuppressed
	case f.Opened <= s.findings.horizon:
		return FindingTooOld
	case f.Closed == 0 && s.findings.opened >= FindingsOpenMax:
		return FindingTooMany
	case !s.findings.trim(max(FindingsMax, len(s.findings.list)) - 1): // merged shards may have more
		return FindingUnstored
	}
	a := &alert{Anomaly: *f, quiet: quiet}
	a.Closed = 0
	s.findings.add(a)
	s.changed(at, a, anomaly.Opened)
	if f.Closed != 0 {
		s.closeFinding(at, a, f.Closed)
	}
	return FindingOpened
}

// updateFinding only lets a finding get worse and end, so that repeats are harmless in any order.
func (s *State) updateFinding(at device.At, a *alert, f *telemetry.Anomaly) Outcome {
	switch {
	case a.Normal:
		return FindingNormal
	case a.Closed != 0 || f.Closed == 0 && f.Severity <= a.Severity:
		return FindingRepeated
	}
	if a.worsen(f); f.Closed != 0 {
		s.closeFinding(at, a, f.Closed)
		return FindingClosed
	}
	s.changed(at, a, anomaly.Updated)
	return FindingChanged
}

func (s *State) closeFinding(at device.At, a *alert, time int64) {
	s.findings.close(a, time)
	s.changed(at, a, anomaly.Closed)
}

// closeFindings ends those of a device.
func (s *State) closeFindings(at device.At, id string) {
	for _, a := range slices.Clone(s.findings.open[id]) {
		s.closeFinding(at, a, at.Now)
	}
}

// normalFinding tells no detector: none of them has raised it.
func (s *State) normalFinding(at device.At, id string) error {
	i := slices.IndexFunc(s.findings.list, func(a *alert) bool { return a.ID == id })
	if i < 0 {
		return fmt.Errorf("anomaly %q: %w", id, device.ErrNotFound)
	}
	a := s.findings.list[i]
	if a.Normal {
		return nil
	}
	if a.Normal = true; a.Closed == 0 {
		s.closeFinding(at, a, at.Now)
	} else {
		s.changed(at, a, anomaly.Updated)
	}
	return nil
}

// forget lets go of those of a device, which has none open.
func (f *findings) forget(id string) {
	f.list = slices.DeleteFunc(f.list, func(a *alert) bool { return a.Device == id })
}

// merged adds findings to anomalies for the store, which are sorted by id.
func (f *findings) merged(out []telemetry.Anomaly, all bool) []telemetry.Anomaly {
	own := len(out)
	for _, a := range f.list {
		if all || a.changed != 0 {
			out = append(out, a.Anomaly)
		}
	}
	if len(out) > own {
		slices.SortFunc(out, func(x, y telemetry.Anomaly) int { return strings.Compare(x.ID, y.ID) })
	}
	return out
}

func (f *findings) settle(to uint64) {
	for _, a := range f.list {
		if a.changed <= to {
			a.changed = 0
		}
	}
}

func (f *findings) take(from *findings, m *device.Move) {
	f.horizon = max(f.horizon, from.horizon)
	for _, a := range from.list {
		if m.Has(a.Device) {
			f.add(&alert{Anomaly: a.Anomaly, changed: m.Changed(a.changed), quiet: a.quiet})
		}
	}
	f.trim(FindingsMax)
}

// quietEncoded flags a quiet finding in the index of its change in a snapshot.
const quietEncoded = 1 << 63

// append appends nothing until there has been a finding or more data follows, so that the release before reads the snapshot.
func (f *findings) append(b []byte, more bool) []byte {
	if len(f.list) == 0 && f.horizon == 0 && !more {
		return b
	}
	b = wire.AppendUint(wire.AppendInt(b, f.horizon), uint64(len(f.list)))
	for _, a := range f.list {
		changed := a.changed
		if a.quiet {
			changed |= quietEncoded
		}
		b = appendAnomaly(wire.AppendUint(b, changed), &a.Anomaly)
	}
	return b
}

func (f *findings) decode(r *wire.Reader) {
	if r.Len() == 0 {
		return
	}
	f.horizon = r.Int()
	for range r.Count(50) {
		changed := r.Uint()
		f.add(&alert{changed: changed &^ quietEncoded, quiet: changed&quietEncoded != 0, Anomaly: decodeAnomaly(r)})
	}
}
