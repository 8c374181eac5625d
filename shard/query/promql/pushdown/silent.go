package pushdown

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/value"

	"github.com/sluice-iot/sluice/store/scan"
)

const (
	// silentMax entries take about 16 MiB.
	silentMax = 100_000
	// silentTime frees the entries of devices that have resumed or are beyond the longest look-back.
	silentTime = time.Hour
	// silentSpan groups devices by the time of their last reading.
	silentSpan = int64(time.Hour / time.Millisecond)
)

// Silences remembers when the series of silent devices went stale. That time depends on their last readings, which each query
// about the present would otherwise load for eight days. The zero value is ready, and safe for concurrent use.
type Silences struct {
	mu      sync.Mutex
	staleAt map[silence]int64
	began   time.Time
}

// silence ends with any message of the device, or when the latest reading is deleted.
type silence struct {
	Ref
	lastSeen, latest, hold int64
}

// isStale reports whether a series is known to be stale from a time on.
func (c *Silences) isStale(key silence, from int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	staleAt, ok := c.staleAt[key]
	return ok && staleAt <= from
}

// record takes a complete series whose device has no reading in Window.recent or later.
func (c *Silences) record(s *Series) {
	samples := s.builder.out
	if len(samples) != 2 || !value.IsStaleNaN(samples[1].Value) || samples[1].Time > s.builder.window.From {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.began) > silentTime {
		c.staleAt, c.began = map[silence]int64{}, time.Now()
	}
	if len(c.staleAt) < silentMax {
		c.staleAt[silence{s.Ref, s.builder.lastSeen, samples[0].Time, s.builder.hold}] = samples[1].Time
	}
}

// silent reports whether the device has no reading in Window.recent or later.
func (b *builder) silent() bool { return b.count == 0 && b.newest < b.window.From-LookbackMin }

// lookUpSilent looks for the last readings of silent devices where they end, which saves the pages of the days since then.
// It returns the series that need the whole lookup.
func lookUpSilent(ctx context.Context, source scan.Source, whole scan.Lookup, list []*Series) ([]*Series, error) {
	byEnd := map[int64][]*Series{}
	list = slices.DeleteFunc(list, func(s *Series) bool {
		if !s.builder.silent() || micros(s.builder.newest+silentSpan) > whole.To {
			return false
		}
		end := (s.builder.newest/silentSpan + 1) * silentSpan
		byEnd[end] = append(byEnd[end], s)
		return true
	})
	failed := whole.Outage.Occurred() // the whole lookup tells an outage of the tier from other failures
	for end, group := range byEnd {
		near := scan.Lookup{From: max(whole.From, micros(end-3*silentSpan)), To: min(whole.To, micros(end)), Count: whole.Count, Span: time.Hour}
		if failed {
			list = append(list, group...)
			continue
		}
		err := lookUp(ctx, source, near, group, func(s *Series, history []scan.Reading) {
			if len(history) == whole.Count || near.From == whole.From {
				s.builder.prepend(history)
			} else {
				list = append(list, s)
			}
		})
		if err != nil && whole.Outage == nil {
			return nil, err
		}
		if err != nil {
			failed = true
			list = append(list, group...)
		}
	}
	return list, nil
}
