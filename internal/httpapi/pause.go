package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Pause is where requests wait while the number of shards changes, see package gate.
type Pause interface {
	Enter() bool
	Pass(context.Context) error
	Leave()
}

// unpaused begin the paths that are answered during a pause, because they report it or may be needed to end it.
var unpaused = []string{"/healthz", "/readyz", "/startupz", "/metrics", "/openapi.json", "/api/v1/status", "/api/v1/cluster/", "/api/v1/nodes/", "/api/v1/log"}

// PauseRule exempts a long request from the rule that it delays a pause until it ends.
type PauseRule int

const (
	// WaitsOnly is for a route that changes no shard. It waits for a pause to end, but does not delay the next.
	WaitsOnly PauseRule = iota + 1
	// PausesItself is for a route that calls AwaitResize before each of its steps.
	PausesItself
)

// SetPauseRule gives a route a rule.
func (s *Server) SetPauseRule(pattern string, rule PauseRule) { s.pauseRules[pattern] = rule }

// pauseMax is how long a request waits, as long as a publish does.
const pauseMax = 10 * time.Second

// afterPause lets a request wait while the number of shards changes. leave is nil if it has been answered instead.
func (s *Server) afterPause(w http.ResponseWriter, r *http.Request) (leave func()) {
	rule := s.pauseRules[RouteOf(r.Context())]
	if rule == PausesItself || slices.ContainsFunc(unpaused, func(p string) bool { return strings.HasPrefix(r.URL.Path, p) }) {
		return func() {}
	}
	leave, err := s.AwaitResize(r.Context())
	if err != nil {
		s.Fail(w, r, err)
	} else if rule == WaitsOnly {
		leave()
		return func() {}
	}
	return leave
}

// AwaitResize waits for the end of a change of the number of shards. No other one begins before leave is called.
func (s *Server) AwaitResize(ctx context.Context) (leave func(), err error) {
	pause := s.deps.Pause
	if pause.Enter() {
		return pause.Leave, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseMax)
	defer cancel()
	if pause.Pass(ctx) != nil {
		return nil, &UnavailableError{Reason: "request not executed: the number of shards is changing, see `sluice shards resize`"}
	}
	return pause.Leave, nil
}
