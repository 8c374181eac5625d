package health

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	// rememberEvery is how often the sources are asked while nobody requests the status.
	rememberEvery = 10 * time.Second
	// saveDrift is how far the times in the file may lag.
	saveDrift = 5 * time.Minute
	// dormantFor outlasts the longest delay between the suspicion of a cause and its alarm.
	dormantFor    = 30 * time.Minute
	rememberedMax = 1024
)

// memory keeps alarms across restarts and changes of leader. It needs no quorum, because it is a file of the node.
type memory struct {
	changed chan struct{}

	mu      sync.Mutex
	entries map[alarmKey]*remembered
}

type alarmKey struct {
	code    alarm.Code
	subject string
}

// remembered is an entry of the file.
type remembered struct {
	Alarm alarm.Alarm `json:"alarm"`
	Seen  time.Time   `json:"seen"`           // when its source last reported it, within saveDrift
	Until time.Time   `json:"until,omitzero"` // the end of an alarm about a past event

	duties   string    // of the node at the latest report
	orphaned time.Time // when its source lost track of it; zero while it is reported
}

// update takes the alarms of the sources, with the node's duties before and after they were asked. It returns the alarms to show,
// and the dormant ones, which count only while some node suspects their cause.
func (m *memory) update(found []alarm.Alarm, before, after string) (shown, dormant []alarm.Alarm) {
	now := clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	reported := map[alarmKey]bool{}
	for _, a := range found {
		a, remaining := a.CutRemaining()
		shown = append(shown, a)
		if key := (alarmKey{a.Code, a.Subject}); !reported[key] && (remaining > 0 || a.Code.Recall() > 0) {
			reported[key] = true
			m.note(key, a, remaining, now, before)
		}
	}
	for _, key := range m.sortedKeys() {
		e := m.entries[key]
		if !reported[key] && e.orphaned.IsZero() && e.duties != after {
			e.orphaned = now
		}
		switch {
		case reported[key]:
		case now.Before(e.Until), e.Until.IsZero() && now.Before(e.orphaned.Add(key.code.Recall())):
			shown = append(shown, e.Alarm)
		case e.Until.IsZero() && now.Before(e.orphaned.Add(dormantFor)):
			dormant = append(dormant, e.Alarm)
		default:
			delete(m.entries, key)
			m.signal()
		}
	}
	return shown, dormant
}

func (m *memory) note(key alarmKey, a alarm.Alarm, remaining time.Duration, now time.Time, duties string) {
	e := m.entries[key]
	if e == nil {
		if len(m.entries) >= rememberedMax {
			return
		}
		e = &remembered{}
		m.entries[key] = e
	}
	e.Alarm = a
	e.duties = duties
	e.orphaned = time.Time{}
	if remaining > 0 {
		e.Until = now.Add(remaining)
	}
	if now.Sub(e.Seen).Abs() >= saveDrift {
		e.Seen = now
		m.signal()
	}
}

func (m *memory) sortedKeys() []alarmKey {
	return slices.SortedFunc(maps.Keys(m.entries), func(a, b alarmKey) int {
		return cmp.Or(cmp.Compare(a.code, b.code), cmp.Compare(a.subject, b.subject))
	})
}

func (m *memory) signal() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// load omits the causes that were last seen so long ago that they say nothing about the present.
func (m *memory) load(path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var list []remembered
	if err = cmp.Or(err, json.Unmarshal(text, &list)); err != nil {
		return err
	}
	now := clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range list {
		if !e.Until.IsZero() || now.Sub(e.Seen) < dormantFor+e.Alarm.Code.Recall() {
			e.orphaned = now
			m.entries[alarmKey{e.Alarm.Code, e.Alarm.Subject}] = &e
		}
	}
	m.signal()
	return nil
}

func (m *memory) save(path string) error {
	var list []remembered
	m.mu.Lock()
	for _, key := range m.sortedKeys() {
		list = append(list, *m.entries[key])
	}
	m.mu.Unlock()
	if len(list) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(path, text, 0o600)
}

// Remember reads the alarms of the previous process from a file, and returns the function that keeps the file current until its
// context ends. duties describes the groups that the node leads: an alarm that vanishes when they change is not resolved.
func (a *Alarms) Remember(logger *slog.Logger, path string, duties func() string) (run func(context.Context)) {
	if err := a.memory.load(path); err != nil {
		logger.Warn("cannot read the alarms from before the restart", "err", err)
	}
	a.mu.Lock()
	a.duties = duties
	a.mu.Unlock()
	save := func() {
		if err := a.memory.save(path); err != nil {
			logger.Warn("cannot save the alarms, so a restart may end them", "err", err)
		}
	}
	return func(ctx context.Context) {
		ticker := time.NewTicker(rememberEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				a.Report()
			case <-a.memory.changed:
				save()
			case <-ctx.Done():
				if len(a.memory.changed) > 0 {
					save()
				}
				return
			}
		}
	}
}
