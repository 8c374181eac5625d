package console

import (
	"maps"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

const (
	// panelTimeout lets a large fleet's panel finish on a node that leaves most of its time to ingestion.
	panelTimeout = 2 * time.Minute
	// slowQuery is the duration from which viewers share the result of a panel.
	slowQuery = 250 * time.Millisecond
	// A slow panel is evaluated again after restFactor times its duration, however many viewers it has.
	restFactor = 10
	restMax    = 2 * time.Minute
	// A panel that takes longer than coarseQuery gets a quarter of the steps.
	coarseQuery  = 5 * time.Second
	coarseFactor = 4
	// pacedMax bounds the panels that are remembered, each for pacedTime.
	pacedMax  = 256
	pacedTime = 10 * time.Minute
)

// pacer limits the load of PromQL panels whose period ends now. While a slow panel rests, all viewers get the same window,
// so the API answers from one evaluation and still checks and audits each request.
type pacer struct {
	mu     sync.Mutex
	panels map[pacedKey]*pacedPanel
}

type pacedKey struct {
	expression, period string
	instant            bool
}

type pacedPanel struct {
	window window
	until  time.Time // when the window moves on
	rest   time.Duration
	coarse bool
}

// begin returns the window of a panel, and its rest if it is slow. The caller calls end after the query.
func (p *pacer) begin(of *panel) (w window, rest time.Duration, end func()) {
	w, now := windowOf(of), time.Now()
	key := pacedKey{of.PromQL, of.Span(), dashboard.Instant(of.Type)}
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.find(key, now)
	if state == nil {
		return w, 0, func() {}
	}
	if state.rest > 0 && now.Before(state.until) {
		return state.window, state.rest, func() {}
	}
	if running := now.Sub(state.window.to); now.Before(state.until) && running >= slowQuery { // the first evaluation
		w = state.window
		w.maxAge = running + slowQuery
		return w, 0, func() {}
	}
	if state.coarse {
		w = w.withStep(stepOf(coarseFactor * w.to.Sub(w.from)))
	}
	if state.rest > 0 {
		w.maxAge = min(2*state.rest, restMax) + panelTimeout
	}
	state.window, state.until = w, now.Add(panelTimeout)
	return w, state.rest, func() { p.end(key, state, time.Since(now)) }
}

// find returns the state of a panel, or nil if it is not paced.
func (p *pacer) find(key pacedKey, now time.Time) *pacedPanel {
	maps.DeleteFunc(p.panels, func(_ pacedKey, old *pacedPanel) bool { return now.Sub(old.until) > pacedTime })
	if p.panels == nil {
		p.panels = map[pacedKey]*pacedPanel{}
	}
	if p.panels[key] == nil && key.period != "" && len(p.panels) < pacedMax {
		p.panels[key] = &pacedPanel{}
	}
	return p.panels[key]
}

func (p *pacer) end(key pacedKey, state *pacedPanel, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if took < slowQuery {
		delete(p.panels, key)
		return
	}
	state.rest = min(restFactor*took, restMax).Round(time.Second)
	state.coarse = state.coarse || took > coarseQuery
	if state.until = time.Now(); state.window.maxAge > 0 { // otherwise the API has not kept the result
		state.until = state.until.Add(state.rest)
	}
}
