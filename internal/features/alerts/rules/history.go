package rules

import (
	"cmp"
	"slices"
	"strings"
)

// spansMax bounds the alerts that a rule remembers for a device. While the device has a backlog, which may be replayed
// again, the bound is backlogMax. An older event that is resent gives a second past alert, but no action.
const spansMax = 64

// span is the period of an alert, in device time.
type span struct{ opened, closed int64 }

// history has the closed alerts of a rule for a device, so that readings that come again do not repeat them.
type history struct {
	rule       string   // its name, followed by the tags if spans and agentUntil are those of a tagged series
	spans      []span   // by opening
	agentUntil int64    // when the latest alert of an edge agent closed
	missed     bool     // a limit has suppressed the latest alert
	events     [2]event // of the actions on opening and on clearing
	held       heldClear
}

// findHistory returns the zero value if the rule has none.
func (d *perDevice) findHistory(r *installed) history { return d.findSeriesHistory(r, "") }

func (d *perDevice) findSeriesHistory(r *installed, tags string) history {
	if i, found := d.searchHistory(r.Name + tags); found {
		return d.histories[i]
	}
	return history{}
}

func (d *perDevice) searchHistory(key string) (int, bool) {
	return slices.BinarySearchFunc(d.histories, key, func(h history, key string) int { return cmp.Compare(h.rule, key) })
}

func (d *perDevice) history(r *installed) *history { return d.seriesHistory(r, "") }

func (d *perDevice) seriesHistory(r *installed, tags string) *history {
	i, found := d.searchHistory(r.Name + tags)
	if !found {
		d.histories = slices.Insert(d.histories, i, history{rule: r.Name + tags})
	}
	return &d.histories[i]
}

func (h *history) ruleName() string {
	name, _, _ := strings.Cut(h.rule, "{")
	return name
}

func (h *history) search(opened int64) int {
	i, _ := slices.BinarySearchFunc(h.spans, opened, func(x span, time int64) int { return cmp.Compare(x.opened, time) })
	return i
}

// find returns the position of the span that an alert repeats, or -1.
func (h *history) find(a *Alert) int {
	next := h.search(a.Opened)
	for i := max(next-1, 0); i <= next && i < len(h.spans); i++ {
		if h.spans[i].repeats(a) {
			return i
		}
	}
	return -1
}

// remember adds a closed alert to the history of a rule.
func (d *perDevice) remember(r *installed, tags string, opened, closed int64) {
	d.history(r).missed = false
	h, limit := d.seriesHistory(r, tags), spansMax
	if d.backlog != nil {
		limit = backlogMax
	}
	list := slices.Insert(h.spans, h.search(opened), span{opened, max(opened, closed)})
	h.spans = list[max(0, len(list)-limit):]
}

// repeats reports whether an alert in a backlog is the same event as the span. That includes one that begins slightly
// earlier, because its readings have overtaken each other.
func (x span) repeats(a *Alert) bool {
	return a.Opened == x.opened || a.Opened < x.closed && (a.Closed > x.opened || a.Closed == x.opened && a.Opened > x.opened-minute)
}

// eventTime identifies a transition. Several at one device time, as from a clock that has stopped, get consecutive numbers.
func (h *history) eventTime(time int64, onClear bool) int64 {
	last := &h.events[0]
	if onClear {
		last = &h.events[1]
	}
	if last.time != time {
		*last = event{time: time}
	}
	last.count++
	return time + last.count
}

// event counts the transitions at the latest device time.
type event struct{ time, count int64 }
