package rules

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

// changeSteps is the resolution of change(): it compares with a reading at most this fraction of its duration too early.
// A window keeps between one and two samples per step.
const changeSteps = 24

// changeWindow has the readings of a series that change() needs, or the counter of increase().
type changeWindow struct {
	series   string
	length   time.Duration
	samples  []Sample // ascending, from the one that held at the start of the window to the latest
	received int64    // of the latest
	// increase replaces samples in a window of increase().
	increase *interpret.Increase
}

func (w *changeWindow) serves(in *input) bool {
	return w.length == in.Window && in.Counter == (w.increase != nil)
}

func (w changeWindow) clone() changeWindow {
	w.samples = slices.Clone(w.samples)
	w.increase = w.increase.Clone()
	return w
}

// latest returns the time of the latest reading, and whether the window has a result.
func (w *changeWindow) latest() (int64, bool) {
	switch {
	case w.increase != nil:
		return w.increase.Latest(), w.increase.Known()
	case len(w.samples) < 2:
		return 0, false
	}
	return w.samples[len(w.samples)-1].Time, true
}

// UsesIncrease reports whether the rule calls increase.
func (r *Rule) UsesIncrease() bool {
	return slices.ContainsFunc(r.inputs, func(in input) bool { return in.Counter })
}

type changeWindows []changeWindow

func (ws *changeWindows) find(series string, in *input) *changeWindow {
	for i := 0; ws != nil && i < len(*ws); i++ {
		if w := &(*ws)[i]; w.serves(in) && w.series == series {
			return w
		}
	}
	return nil
}

// followChange adds the latest reading of a series to its window. It returns the window, or nil.
func (e *evaluator) followChange(source *row, in *input) *changeWindow {
	ws := e.changes
	w := ws.find(source.name, in)
	if !source.value.HasNumber || source.value.IsText {
		return w
	}
	if w == nil {
		*ws = append(*ws, changeWindow{series: source.name, length: in.Window})
		w = &(*ws)[len(*ws)-1]
	}
	if in.Counter {
		if w.increase == nil {
			w.increase = &interpret.Increase{}
		}
		if w.increase.Add(e.declared(source.name), in.Window.Microseconds(), interpret.Point{Time: source.value.Time, Value: source.value.Number}) {
			w.received = e.received
		}
		return w
	}
	if x := (Sample{source.value.Time, source.value.Number}); len(w.samples) == 0 || x != w.samples[len(w.samples)-1] {
		w.add(x)
		w.received = e.received
	}
	return w
}

// change is unknown before the second reading, and 0 once the latest one has held for the whole window. The window may be nil.
func (w *changeWindow) change(source *row, received int64) filter.Latest {
	if w == nil || !source.value.HasNumber {
		return filter.Latest{}
	}
	if _, known := w.latest(); !known {
		return filter.Latest{}
	}
	if received >= w.received+w.length.Microseconds() {
		return filter.Latest{HasNumber: true}
	}
	if w.increase != nil {
		return filter.Latest{HasNumber: true, Number: filter.Difference(w.increase.Value(w.length.Microseconds()), 0), Time: source.value.Time}
	}
	return filter.Latest{HasNumber: true, Number: filter.Difference(source.value.Number, w.samples[0].Value), Time: source.value.Time}
}

// nextEnd returns the first receive time after another at which a change of a rule becomes 0, or math.MaxInt64, and its device time.
func (ws *changeWindows) nextEnd(r *Rule, after int64) (received, deviceTime int64) {
	received = math.MaxInt64
	for _, w := range *ws {
		uses := func(in input) bool { return w.serves(&in) && strings.HasPrefix(w.series, in.Key) }
		latest, known := w.latest()
		if end := w.received + w.length.Microseconds(); after < end && end < received && known && slices.ContainsFunc(r.inputs, uses) {
			received, deviceTime = end, latest+w.length.Microseconds()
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
				e.followChange(&e.rows[k], in)
			}
		}
	}
}
