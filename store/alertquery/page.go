package alertquery

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Page collects the first Limit alerts of a query. Of several versions of an alert, the one that is offered first counts.
type Page struct {
	Query Query

	alerts []*telemetry.Anomaly
	seen   map[identity]bool
	last   *Position // of a full page
}

// identity includes the device, because a restored cluster can issue an ID again.
type identity struct{ id, device string }

// movable reports whether a later version of an alert can have an earlier opening: a backlog may arrive newest first.
func movable(a *telemetry.Anomaly) bool { return a.Past() && a.Typed().Kind == telemetry.AlertDetector }

// NewPage returns an empty page.
func NewPage(q Query) *Page { return &Page{Query: q, seen: map[identity]bool{}} }

// Offer copies an alert into the page if it matches.
func (p *Page) Offer(a *telemetry.Anomaly, current Attribute) {
	if movable(a) {
		defer p.supersede(a)
	}
	if !p.hasRoom(a) {
		return
	}
	switch typed := a.Typed(); {
	case !p.Query.matchesFacts(&typed, current):
	case p.Query.matchesMarks(&typed):
		p.Add(a)
	case a.Closed != 0 && a.Wave != a.ID:
		p.supersede(a)
	}
}

// supersede keeps earlier versions of an alert out of the page.
func (p *Page) supersede(a *telemetry.Anomaly) { p.seen[identity{a.ID, a.Device}] = true }

// Add copies an alert that is known to match.
func (p *Page) Add(a *telemetry.Anomaly) {
	id := identity{a.ID, a.Device}
	if p.seen[id] || !p.hasRoom(a) {
		return
	}
	p.seen[id] = true
	p.alerts = append(p.alerts, new(*a))
	if len(p.alerts)/2 >= p.Query.Limit {
		p.trim()
	}
}

func (p *Page) hasRoom(a *telemetry.Anomaly) bool {
	q, at := &p.Query, PositionOf(a)
	return q.Limit > 0 && q.Admits(a) && (p.last == nil || q.compare(at, *p.last) < 0)
}

func (p *Page) trim() {
	slices.SortFunc(p.alerts, func(a, b *telemetry.Anomaly) int { return p.Query.compare(PositionOf(a), PositionOf(b)) })
	if limit := p.Query.Limit; limit > 0 && len(p.alerts) >= limit {
		for _, a := range p.alerts[limit:] {
			if !movable(a) {
				delete(p.seen, identity{a.ID, a.Device})
			}
		}
		p.alerts = p.alerts[:limit]
		p.last = new(PositionOf(p.alerts[limit-1]))
	}
}

// Span describes a set of closed alerts, such as those of a file. Times are inclusive.
type Span struct {
	OpenedMin, OpenedMax, ClosedMax int64
}

// EmptySpan returns the span of no alerts.
func EmptySpan() Span { return Span{math.MaxInt64, math.MinInt64, math.MinInt64} }

// Include extends the span by an alert and its earlier versions.
func (s *Span) Include(a *telemetry.Anomaly) {
	*s = Span{min(s.OpenedMin, a.Opened), max(s.OpenedMax, a.Opened), max(s.ClosedMax, a.Closed)}
	if movable(a) {
		s.OpenedMax = max(s.OpenedMax, a.Closed)
	}
}

// Needs reports whether an alert of a span could still enter the page.
func (p *Page) Needs(s Span) bool {
	q := &p.Query
	if s.OpenedMax < q.OpenedFrom || s.OpenedMin >= q.OpenedTo || s.ClosedMax < q.ClosedFrom {
		return false
	}
	if len(q.IDs) > 0 && len(p.alerts) >= len(q.IDs) {
		return false
	}
	if p.last == nil && len(p.alerts) >= q.Limit {
		p.trim()
	}
	return q.BySeverity || (q.After == nil || s.OpenedMin <= q.After.Opened) && (p.last == nil || s.OpenedMax >= p.last.Opened)
}

// Alerts returns the page in order.
func (p *Page) Alerts() []telemetry.Anomaly {
	p.trim()
	out := make([]telemetry.Anomaly, len(p.alerts))
	for i, a := range p.alerts {
		out[i] = *a
	}
	return out
}
