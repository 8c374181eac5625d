package rules

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/device/filter"
)

// changeSteps is the resolution of change(): it compares with a reading at most this fraction of its duration too early.
// A window keeps between one and two samples per step.
const changeSteps = 24

// changeWindow has the readings of a series that change() needs.
type changeWindow struct {
	series   string
	length   time.Duration
	samples  []Sample // ascending, from the one that held at the start of the window to the latest
	received int64    // of the latest
}

type changeWindows []changeWindow

func (ws *changeWindows) find(series string, length time.Duration) *changeWindow {
	for i := 0; ws != nil && i < len(*ws); i++ {
		if w := &(*ws)[i]; w.length == length && w.series == series {
			return w
		}
	}
	return nil
}

// follow adds the latest reading of a series to its window. It returns the window, or nil.
func (ws *changeWindows) follow(source *row, length time.Duration, received int64) *changeWindow {
	w := ws.find(source.name, length)
	if !source.value.HasNumber || source.value.IsText {
		return w
	}
	if w == nil {
		*ws = append(*ws, changeWindow{series: source.name, length: length})
		w = &(*ws)[len(*ws)-1]
	}
	if x := (Sample{source.value.Time, source.value.Number}); len(w.samples) == 0 || x != w.samples[len(w.samples)-1] {
		w.add(x)
		w.received = received
	}
	return w
}

// change is unknown before the second reading, and 0 once the latest one has held for the whole window. The window may be nil.
func (w *changeWindow) change(source *row, received int64) filter.Latest {
	if w == nil || len(w.samples) < 2 || !source.value.HasNumber {
		return filter.Latest{}
	}
	if received >= w.received+w.length.Microseconds() {
		return filter.Latest{HasNumber: true}
	}
	return filter.Latest{HasNumber: true, Number: filter.Difference(source.value.Number, w.samples[0].Value), Time: source.value.Time}
}

// nextEnd returns the first receive time after another at which a change of a rule becomes 0, or math.MaxInt64, and its device time.
func (ws *changeWindows) nextEnd(r *Rule, after int64) (received, deviceTime int64) {
	received = math.MaxInt64
	for _, w := range *ws {
		uses := func(in input) bool { return in.Window == w.length && strings.HasPrefix(w.series, in.Key) }
		if end := w.received + w.length.Microseconds(); after < end && end < received && len(w.samples) > 1 && slices.ContainsFunc(r.inputs, uses) {
			received, deviceTime = end, w.samples[len(w.samples)-1].Time+w.length.Microseconds()
		}
	}
	return received, deviceTime
}

// add takes the latest reading. Repeating it changes nothing.
func (w *changeWindow) add(x Sample) {
	list, length := w.samples, w.length.Microseconds()
	for len(list) > 0 && list[len(list)-1].Time >= x.Time {
		list = list[:len(list)-1]
	}
	if n := len(list); n >= 2 && x.Time-list[n-2].Time <= length/changeSteps {
		list = list[:n-1]
	}
	expired := 0
	for expired+1 < len(list) && list[expired+1].Time <= x.Time-length {
		expired++
	}
	list = append(list, x)
	w.samples = list[expired:]
}

// followChanges adds the latest readings to the windows that a rule needs.
func (e *evaluator) followChanges(r *Rule) {
	for i := range r.inputs {
		in := &r.inputs[i]
		for k := 0; in.Kind == filter.InputChange && k < len(e.rows); k++ {
			if in.reads(e.rows[k].seriesName) {
				e.changes.follow(&e.rows[k], in.Window, e.received)
			}
		}
	}
}
