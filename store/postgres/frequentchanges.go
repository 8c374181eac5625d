package postgres

import (
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// An attribute changes frequently if a node writes frequentChanges numbers of it within frequentPeriod, or two batch windows.
	frequentChanges = 10_000
	frequentPeriod  = 10 * time.Minute
	// attributesCounted bounds the memory of the counts.
	attributesCounted = 256
)

// changeCounts has the number of numeric changes by attribute.
type changeCounts map[string]int

func (c changeCounts) add(attribute string, n int) {
	if len(c) < attributesCounted || c[attribute] > 0 {
		c[attribute] += n
	}
}

func (c changeCounts) addChanges(changes []telemetry.Change) {
	for i := range changes {
		if _, ok := (telemetry.Attribute{Value: changes[i].Value}).Number(); ok {
			c.add(changes[i].Attribute, 1)
		}
	}
}

// changeMeter counts the committed changes of the current and the previous period.
type changeMeter struct {
	mu                sync.Mutex
	began             time.Time
	current, previous changeCounts
}

// advance requires mu.
func (m *changeMeter) advance(now time.Time, period time.Duration) {
	age := now.Sub(m.began)
	if age < period {
		return
	}
	m.previous = nil
	if age/2 < period {
		m.previous = m.current
	}
	m.current = changeCounts{}
	m.began = now
}

func (m *changeMeter) add(counts changeCounts, now time.Time, period time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now, period)
	for attribute, n := range counts {
		m.current.add(attribute, n)
	}
}

func (m *changeMeter) frequent(now time.Time, period time.Duration) (attributes []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now, period)
	for _, counts := range []changeCounts{m.current, m.previous} {
		for attribute, n := range counts {
			if n >= frequentChanges {
				attributes = append(attributes, attribute)
			}
		}
	}
	slices.Sort(attributes)
	return slices.Compact(attributes)
}

func (db *DB) changePeriod() time.Duration { return max(frequentPeriod, 2*db.cfg.BatchWindow) }

// FrequentAttributes returns the numeric attributes that have recently added many rows to device_changes, sorted. It does not block.
func (db *DB) FrequentAttributes() []string {
	db.mu.Lock()
	compressesWell := db.aggregates && atLeast(db.version, "2.30.2") // see sluice_text_is_safe
	db.mu.Unlock()
	if compressesWell && db.cfg.CompressAfter > 0 {
		return nil
	}
	return db.changes.frequent(time.Now(), db.changePeriod())
}
