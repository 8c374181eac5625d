package anomalies

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// Filter selects anomalies, newest first.
type Filter struct {
	ID        string `json:",omitempty"` // "" is any
	Device    string // "" is every device
	Source    string `json:",omitempty"` // see telemetry.Anomaly.IsFrom
	Open      *bool  // nil is both
	From, To  int64  // of Opened, microseconds, inclusive and exclusive
	AfterTime int64  // resume behind this position; AfterID "" is the start
	AfterID   string
	Limit     int

	// PendingBefore, unless 0, selects only by whether an anomaly has waited for Settle since before this time of receipt.
	PendingBefore int64 `json:",omitempty"`
}

func (f *Filter) query() alertquery.Query {
	q := alertquery.All(f.Limit)
	if f.ID != "" {
		q.IDs = []string{f.ID}
		return q
	}
	q.Device, q.Source, q.Open = f.Device, f.Source, f.Open
	q.OpenedFrom, q.OpenedTo = f.From, f.To
	if f.AfterID != "" {
		q.After = &alertquery.Position{Opened: f.AfterTime, ID: f.AfterID}
	}
	return q
}

// NewestFirst compares anomalies in the order in which they are listed.
func NewestFirst(a, b telemetry.Anomaly) int {
	return cmp.Or(cmp.Compare(b.Opened, a.Opened), strings.Compare(b.ID, a.ID))
}

func (s *State) list(lock sync.Locker, f Filter) []telemetry.Anomaly {
	if f.PendingBefore != 0 {
		return s.pending(lock, f.PendingBefore, f.Limit)
	}
	page := alertquery.NewPage(f.query())
	s.Scan(lock, page.Query.Device, func(a *telemetry.Anomaly) { page.Offer(a, nil) })
	return page.Alerts()
}

// scanChunk alerts take well under a millisecond.
const scanChunk = 1024

// Scan calls visit for the listed alerts of a device, or of all devices if id is empty. It holds the lock during the
// calls, but releases it in between. visit must not keep or change an alert.
func (s *State) Scan(lock sync.Locker, id string, visit func(*telemetry.Anomaly)) {
	if id != "" {
		lock.Lock()
		defer lock.Unlock()
		for _, a := range slices.Backward(s.alerts.devices[id]) {
			visit(&a.Anomaly)
		}
		return
	}
	for next, more := (item{key: key{section: sections}}), true; more; {
		visited := 0
		more = false
		lock.Lock()
		s.alerts.tree.DescendLessOrEqual(next, func(i item) bool {
			if visited++; visited > scanChunk {
				next, more = i, true
				return false
			}
			visit(&i.alert.Anomaly)
			return true
		})
		lock.Unlock()
	}
}

// Attribute returns the current value of a device's attribute, or "".
func (s *State) Attribute(id, key string) (value string) {
	if dev, ok := s.devices.Find(id); ok {
		value, _ = s.attributes.Value(dev, key)
	}
	return value
}

// Open lists the open anomalies of a device.
func (s *State) Open(dev uint32) (open []telemetry.Anomaly) {
	w := s.watches.Peek(dev)
	for _, seq := range [...]uint64{w.alert, s.trends.earlier[dev], w.silent} {
		if a := s.alerts.at(seq); a != nil {
			open = append(open, a.Anomaly)
		}
	}
	if w.alert != 0 {
		for _, a := range s.currentFaults(dev) {
			if a.number != w.alert {
				open = append(open, a.Anomaly)
			}
		}
	}
	for _, a := range s.alerts.openNamed(s.devices.Devices.Peek(dev).ID) {
		open = append(open, a.Anomaly)
	}
	return open
}

// CountOpen counts the open anomalies that are listed, findings included.
func (s *State) CountOpen() int {
	n := s.alerts.counts[posted].open + s.alerts.counts[ruled].open
	for a := range s.alerts.in(numbered) {
		if a.Closed == 0 && a.Wave == "" {
			n++
		}
	}
	return n
}

// MaintenanceUntil is the end of the latest maintenance of a device, in receive time; 0 for none.
func (s *State) MaintenanceUntil(dev uint32) int64 { return s.watches.Peek(dev).until }

// Changes lists the anomalies that changed since the last flush, sorted by id.
func (s *State) Changes() []telemetry.Anomaly {
	return s.sortedByID(func(a *alert) bool { return a.changed != 0 })
}

func (s *State) sortedByID(selects func(*alert) bool) (out []telemetry.Anomaly) {
	for a := range s.alerts.all {
		if selects(a) {
			out = append(out, a.Anomaly)
		}
	}
	slices.SortFunc(out, func(x, y telemetry.Anomaly) int { return strings.Compare(x.ID, y.ID) })
	return out
}

// ChangedAt reports whether the entry that was applied last, which has this index, has changed an anomaly. Below feature level 8
// only findings count.
func (s *State) ChangedAt(index uint64) bool { return s.newest == index }

// All lists all anomalies as Changes would: for a database that has lost some.
func (s *State) All() []telemetry.Anomaly {
	return s.sortedByID((*alert).hasRow)
}

// hasRow is false if the shard of an alert group stores the row with this ID.
func (a *alert) hasRow() bool { return a.Wave != a.ID }

// MarkUnflushed notes the anomalies that All lists as changed at an index.
func (s *State) MarkUnflushed(index uint64) {
	for a := range s.alerts.all {
		if a.hasRow() {
			s.alerts.touch(a, index)
		}
	}
}

// Flushed forgets the changes up to an index.
func (s *State) Flushed(to uint64) {
	for a := range s.alerts.all {
		if a.changed != 0 && a.changed <= to {
			s.alerts.touch(a, 0)
		}
	}
	s.prune()
}
