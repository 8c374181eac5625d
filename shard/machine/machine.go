package machine

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
)

// Machine is the replicated state machine of one shard: a pure function of the
// log. It knows no clock, no randomness and no map order; the same entries give
// the same state and the same answers on every replica.
//
// Apply and Restore are called by one goroutine, raft's; everything else by any.
type Machine struct {
	mu  sync.Mutex // a leaf, held for computing, see doc.go
	cfg Config
	*state

	marksMax int // in memory, of all pending blocks
	spiller  spiller

	applyCost atomic.Int64 // see ApplyCost

	sealPending bool // see ApplyUnflushed
}

// Config is what a machine is given.
type Config struct {
	Shard    telemetry.ShardID
	Detector *anomaly.Detector // with the default target of false alarms
	Features extension.Factory
	Log      Log // nil is possible only if everything pending fits into memory
	// Dir is for the files without a name that take what does not fit into memory; "": a
	// restored snapshot stays in memory.
	Dir string
	// Retain keeps stored blocks until Trim, for a database that might lose them again.
	Retain bool
	// History notes which attributes each message and put has changed, for a database that
	// keeps their history.
	History bool
	// Observer may be nil.
	Observer Observer
}

// Log is the log that the machine applies. The machine reads blocks from it again that did
// not fit into memory. Both methods may wait for a disk.
type Log interface {
	// Data is the content of an entry; an error if the log does not have it, or has one
	// of another term in its place.
	Data(index, term uint64) ([]byte, error)
	// Holds tells from which index on the log has, for certain, the entries that a
	// snapshot ending at (index, term) replaces; false if that is not known.
	Holds(index, term uint64) (first uint64, ok bool)
}

// New returns a machine before its first entry.
func New(cfg Config) *Machine {
	return &Machine{
		cfg: cfg, state: newState(&cfg),
		marksMax: marksMax, spiller: spiller{marks: spill{dir: cfg.Dir}, books: spill{dir: cfg.Dir}, updates: spill{dir: cfg.Dir}},
	}
}

// Entry is one entry of the log.
type Entry struct {
	Index, Term uint64
	Data        []byte // kept
	Own         bool   // raft's own, without content for the machine
	Replayed    bool   // it was applied here before the last stop, so its notices are not wanted
}

// Apply applies entries in their order, under one lock, and puts the answer to each
// into answers, which has the same length. The answer to a block is a readings.Result, to a merged
// block a slice of them or an error, to a request its response as bytes, or an error; others are answered with an error or nil. It
// returns the anomaly events and the effects on sessions.
func (m *Machine) Apply(entries []Entry, answers []any) ([]anomalies.Event, session.Effects) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applyCost.Add(int64(len(entries)) * int64(entryCost))
	for i := range entries {
		e := &entries[i]
		if e.Own {
			m.advance(e.Index, e.Term)
			continue
		}
		m.reclaim.peakBytes = max(m.reclaim.peakBytes, m.removableBytes())
		answers[i] = m.apply(e.Index, e.Term, e.Data)
		if e.Replayed { // those of a batch of jobs can outweigh the whole state
			m.sessions.DropNotices()
		}
	}
	m.applyCost.Add(int64(m.features.TakeCost()))
	return m.anomalies.TakeEvents(), m.sessions.TakeEffects()
}

// at is where the entry stands that is being applied.
func (s *state) at() device.At {
	return device.At{Index: s.index, Now: s.now, Level: s.level, Ahead: s.handover.ahead}
}

// apply applies one entry. mu is held by the caller.
func (m *Machine) apply(index, term uint64, data []byte) any {
	m.advance(index, term)
	kind := Kind(data)
	if m.handover.isSealed() && !passesSeal(kind) {
		return ErrSealed
	}
	if kind == EntryBlock {
		return m.applyBlock(data)
	}
	if e, ok, err := requestOf(data, m.now); err != nil {
		return err
	} else if ok {
		if device.IsRequest(data) && e.Kind != Handover { // a parcel has the clock, and is the same at any time
			m.now = e.Now
		}
		return m.request(data, &e)
	}
	r, err := controlBody(data)
	if err != nil {
		return err
	}
	switch kind {
	case EntryTime:
		err = m.applyTime(r, data[1])
	case EntryFlush:
		var e FlushEntry
		if e, err = decodeFlush(r, data[1]); err == nil {
			err = m.applyFlush(e)
		}
	case EntryFlushed:
		var lane telemetry.Lane
		var to, known uint64
		var gap telemetry.Gap
		if lane, to, gap, known, err = decodeFlushed(r, data[1]); err == nil {
			err = m.applyFlushed(lane, to, gap, known)
		}
	case EntryFeature:
		err = m.applyFeature(r)
	case EntryTimeline:
		err = m.applyTimeline(r)
	case EntryForks:
		err = m.applyForks(r)
	default:
		return &KindError{Kind: kind}
	}
	if err != nil {
		return fmt.Errorf("apply entry %d of kind %d: %w", index, kind, err)
	}
	return nil
}

// request brings a request to its component. The answer is the response or an error.
func (m *Machine) request(data []byte, e *device.Entry) any {
	c, err := m.component(e.Kind)
	switch {
	case err != nil:
		return err
	case e.Level > FeatureLevel:
		return format.Unknown("request of feature level %d", e.Level)
	}
	if e.ID != (device.ID{}) {
		if body, ok := m.once.find(e.ID); ok {
			return body
		}
		if e.Base < m.once.forgotten {
			return device.ErrForgotten
		}
	}
	if e.Fence != nil {
		if err := m.sessions.CheckStamp(*e.Fence); err != nil {
			m.holdsNoRows()
			return err
		}
	}
	at := m.at()
	at.Now = e.Now
	m.noteRequest(e)
	if e.Kind == Handover {
		body, err := m.applyHandover(at, e.Body)
		if m.holdsNoRows(); err != nil {
			return err
		}
		return body
	}
	body, err := c.Apply(at, e.Body)
	if changed, ok := m.attributes.TakePut(); ok { // so that the next flush includes the device
		m.reclaim.namesChecked = false
		m.pending.add(&Block{index: m.index, term: m.term, data: data, marks: m.changes(changed)})
	} else {
		m.holdsNoRows()
	}
	if err != nil {
		return err
	}
	if e.ID != (device.ID{}) {
		m.once.add(response{id: e.ID, index: m.index, body: body})
	}
	return body
}

// applyTime moves the clock of the shard, for the components that wait for it.
func (m *Machine) applyTime(r *wire.Reader, version byte) error {
	if version == clockVersion {
		return m.applyClock(r)
	}
	now, since := r.Int(), r.Int()
	if r.Err() != nil {
		return r.Err()
	}
	m.now = max(m.now, now)
	for i := range m.components {
		if c := &m.components[i]; version == tickVersion || c.Kind != session.Kind { // sessions had entries of their own for it
			c.Tick(m.at(), since)
		}
	}
	m.holdsNoRows()
	return nil
}

// rowlessMax is how many entries without rows may follow each other before an empty block
// lets the watermark pass them. In a shard that gets nothing else, they would otherwise
// keep the log for ever.
const rowlessMax = 256

// holdsNoRows notes that the entry brings no rows to the store. An anomaly that it has changed is flushed
// all the same: the next message of the shard may be days away.
func (m *Machine) holdsNoRows() {
	if last := m.pending.last(); m.index >= last+rowlessMax || m.index > last && m.anomalies.ChangedAt(m.index) {
		m.pending.add(&Block{index: m.index, term: m.term})
	}
}

// KindError answers an entry of a kind that this version does not act on.
type KindError struct{ Kind EntryKind }

func (e *KindError) Error() string {
	return format.Unknown("entry kind %d", e.Kind).Error()
}

// applyFlush takes the decision that (from, to] is written by every replica.
func (m *Machine) applyFlush(e FlushEntry) error {
	if e.To >= m.index {
		return fmt.Errorf("flush up to %d is decided by entry %d, which does not come after it: %w", e.To, m.index, errFlushStale)
	}
	if err := m.pending.decide(e.From, e.To); err != nil {
		return err
	}
	d := m.pending.decided[len(m.pending.decided)-1]
	d.updates.list, d.Anomalies = m.updatesOf(m.devices.Changes()), m.anomalies.Changes()
	m.flushed(e.To)
	d.CompareTo, d.Compare, d.Known = e.PreviousTo, e.Previous, e.Known
	m.readings.Counts.Repeats += e.Known.Len()
	m.readings.Counts.Flushed += d.Messages
	return nil
}

// applyFlushed takes note of what the shared database holds of a lane.
func (m *Machine) applyFlushed(lane telemetry.Lane, to uint64, gap telemetry.Gap, known uint64) error {
	if to >= m.index {
		return fmt.Errorf("flush up to %d is reported by entry %d, which does not come after it: %w", to, m.index, errFlushStale)
	}
	messages, err := m.pending.flushed(lane, to, gap)
	if err != nil {
		return err
	}
	m.readings.Counts.Flushed += messages
	m.readings.Counts.Repeats += known
	m.observeStored(m.pending.watermarks)
	if lane == telemetry.LaneLive {
		m.flushed(to)
	}
	return nil
}

// flushed forgets the changes that a flush up to an index has stored.
func (m *Machine) flushed(to uint64) {
	m.devices.Flushed(to)
	m.anomalies.Flushed(to)
}

// Counts is the shard's part of the ledger.
func (m *Machine) Counts() readings.Counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.readings.Counts
}

// Settings are the false alarms that a device may raise in 30 days, and what sensors
// can measure.
func (m *Machine) Settings() (perMonth float64, ranges []anomalies.Range) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.anomalies.Settings()
}

// EndAfter returns the time for which a critical anomaly must be steady to end; 0 is never.
func (m *Machine) EndAfter() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.anomalies.EndsAfter()
}

// SensorSettings returns those of the detectors. The caller must not change the map.
func (m *Machine) SensorSettings() map[string]anomalies.SensorSetting {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.anomalies.SensorSettings()
}

// Sessions lets look see the sessions, under the lock: it computes and does not wait.
func (m *Machine) Sessions(look func(*session.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	look(m.sessions.State)
}

// Leaving lists the connections that have to end on all nodes.
func (m *Machine) Leaving() []credentials.Leaving {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.credentials.Leaving()
}

// Expiring counts the devices whose certificates should have been renewed. now is in seconds.
func (m *Machine) Expiring(now int64) credentials.Expiring {
	m.mu.Lock()
	accounts := m.credentials // a snapshot puts another one in its place
	m.mu.Unlock()
	return accounts.Expiring(&m.mu, now)
}

// Anomalies does the same with the anomalies.
func (m *Machine) Anomalies(look func(*anomalies.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	look(m.anomalies)
}
