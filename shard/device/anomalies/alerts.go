package anomalies

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/telemetry"
)

// section is the way in which the state that owns an alert refers to it.
type section byte

const (
	numbered section = iota // by a sequence number, which fits the columns of the detectors
	posted                  // by opening and ID: findings of models and other programs
	ruled                   // by opening and ID: alerts of rules and of edge agents
	sections
)

type key struct {
	section section
	number  uint64
	opened  int64
	id      string
}

func namedKey(in section, opened int64, id string) key {
	return key{section: in, opened: opened, id: id}
}

type alert struct {
	telemetry.Anomaly
	number  uint64           // 0 unless it is numbered
	changed uint64           // raft index of the latest change; 0 once that is flushed
	fault   anomaly.AlertKey // while the detectors refer to it, see faults.go
	section section
	waits   Audience // the audience that has not been told yet
	quiet   bool     // opened by imported history

	countedOpen, countedActive bool // see alerts.account
}

func (a *alert) key() key {
	if a.section == numbered {
		return key{number: a.number}
	}
	return namedKey(a.section, a.Opened, a.ID)
}

// done reports whether the alert is closed and stored. Otherwise it is active.
func (a *alert) done() bool { return a.Closed != 0 && a.changed == 0 }

type item struct {
	key
	alert *alert
}

func (a item) less(b item) bool {
	return cmp.Or(
		cmp.Compare(a.section, b.section), cmp.Compare(a.number, b.number), cmp.Compare(a.opened, b.opened), strings.Compare(a.id, b.id),
	) < 0
}

// alerts is the list of a shard: its active alerts, and the latest of those that are done.
type alerts struct {
	tree       *btree.BTreeG[item]
	devices    map[string][]*alert // in no particular order
	base, next uint64              // the range of sequence numbers

	// The latest opening of the findings that have left the list, by device and, from earlier levels, for the whole shard.
	horizons map[string]int64
	horizon  int64

	counts [sections]struct{ listed, open, active int }
	active map[quota]int
}

func newAlerts() alerts {
	return alerts{
		tree: btree.NewG(16, item.less), devices: map[string][]*alert{}, base: 1, next: 1,
		horizons: map[string]int64{}, active: map[quota]int{},
	}
}

// get returns nil if the alert is not listed.
func (l *alerts) get(k key) *alert {
	found, _ := l.tree.Get(item{key: k})
	return found.alert
}

// at returns the alert with a sequence number, or nil.
func (l *alerts) at(seq uint64) *alert {
	if seq < l.base {
		return nil
	}
	return l.get(key{number: seq})
}

// find scans the list for an ID.
func (l *alerts) find(id string) *alert {
	for a := range l.all {
		if a.ID == id {
			return a
		}
	}
	return nil
}

// all yields the alerts in the same order on every replica. The caller must not add or remove any meanwhile.
func (l *alerts) all(yield func(*alert) bool) {
	l.tree.Ascend(func(i item) bool { return yield(i.alert) })
}

// in is all for one section.
func (l *alerts) in(s section) iter.Seq[*alert] {
	return func(yield func(*alert) bool) {
		first := item{key: namedKey(s, math.MinInt64, "")}
		l.tree.AscendGreaterOrEqual(first, func(i item) bool { return i.section == s && yield(i.alert) })
	}
}

// openNamed returns the open alerts of a device that are not numbered, in the order of the list.
func (l *alerts) openNamed(device string) (open []*alert) {
	for _, a := range l.devices[device] {
		if a.Closed == 0 && a.section != numbered {
			open = append(open, a)
		}
	}
	slices.SortFunc(open, func(a, b *alert) int {
		return cmp.Or(cmp.Compare(a.section, b.section), NewestFirst(b.Anomaly, a.Anomaly))
	})
	return open
}

// insert lists a copy of an alert under its key.
func (l *alerts) insert(a alert) *alert {
	if old := l.get(a.key()); old != nil {
		l.remove(old)
	}
	a.countedOpen, a.countedActive = false, false
	l.tree.ReplaceOrInsert(item{a.key(), &a})
	l.devices[a.Device] = append(l.devices[a.Device], &a)
	l.counts[a.section].listed++
	l.account(&a)
	return &a
}

func (l *alerts) remove(list ...*alert) {
	removed, devices := map[*alert]bool{}, map[string]bool{}
	for _, a := range list {
		l.tree.Delete(item{key: a.key()})
		l.counts[a.section].listed--
		l.count(a, false, false)
		removed[a], devices[a.Device] = true, true
	}
	for id := range devices {
		l.devices[id] = slices.DeleteFunc(l.devices[id], func(a *alert) bool { return removed[a] })
		if len(l.devices[id]) == 0 {
			delete(l.devices, id)
		}
	}
}

// forget removes the alerts of a device.
func (l *alerts) forget(device string) {
	l.remove(l.devices[device]...)
	delete(l.horizons, device)
}

// touch sets the index of an alert's latest change, or 0 if the store has it.
func (l *alerts) touch(a *alert, index uint64) {
	if !a.isSummary() {
		a.changed = index
	}
	l.account(a)
}

// account updates the counts after an alert has changed.
func (l *alerts) account(a *alert) { l.count(a, a.Closed == 0, !a.done()) }

func (l *alerts) count(a *alert, open, active bool) {
	l.counts[a.section].open += change(&a.countedOpen, open)
	delta := change(&a.countedActive, active)
	if delta == 0 {
		return
	}
	l.counts[a.section].active += delta
	for _, q := range [...]quota{{kind: a.Kind}, deviceQuota(&a.Anomaly)} {
		if l.active[q] += delta; l.active[q] == 0 {
			delete(l.active, q)
		}
	}
}

// change sets a flag and returns the difference in a count of such flags.
func change(flag *bool, to bool) int {
	if *flag == to {
		return 0
	}
	if *flag = to; to {
		return 1
	}
	return -1
}
