package cleanup

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// lookEvery is how soon a change of the setting or of the leader is noticed.
	lookEvery = 5 * time.Second
	// startDelay lets devices reconnect after an outage of the cluster, before their silence counts.
	startDelay = time.Minute
	// A pass follows after a quarter of the shortest limit, but at least hourly. It rests restFactor times its duration.
	passEveryMax = time.Hour
	restFactor   = 100
	// alarmAfter is how long passes may fail without an alarm: they do during every election.
	alarmAfter = 10 * time.Minute
	// fullSeriesAge is the silence after which a series makes room in a device at its limit.
	fullSeriesAge = 30 * 24 * time.Hour
)

// Deps connect a Worker to its node. Only the functions with a context block.
type Deps struct {
	Shards Shards
	Count  func() uint32 // of shards
	// Active reports whether it is this node's turn, and the cluster is in a state in which silence means something.
	Active func() bool
	// Setting returns the document.
	Setting func() string
	// Retention returns store.retention; 0 is forever.
	Retention  func() time.Duration
	EndWaiting func(ctx context.Context, limit time.Duration) (ended int, err error)
	// RemoveTokens removes the API tokens that expired before a time.
	RemoveTokens func(ctx context.Context, before time.Time) (removed int, err error)
	Now          func() time.Time
}

// Worker applies the setting. Its methods are safe for concurrent use.
type Worker struct {
	logger *slog.Logger
	deps   Deps

	mu      sync.Mutex
	failure error
	since   time.Time // of the first of the failures in a row
}

// New returns a Worker that does nothing until Run.
func New(logger *slog.Logger, deps Deps) *Worker { return &Worker{logger: logger, deps: deps} }

// Run makes passes until ctx ends.
func (w *Worker) Run(ctx context.Context) {
	var applied Limits
	var due time.Time
	for pause := startDelay; retry.Wait(ctx, pause); pause = lookEvery {
		if !w.deps.Active() {
			w.record(nil)
			continue
		}
		limits, err := w.limits()
		if err == nil && limits == applied && time.Now().Before(due) {
			continue
		}
		began := time.Now()
		if err == nil {
			err = w.pass(ctx, limits)
		}
		if ctx.Err() == nil {
			w.record(err)
		}
		applied = limits
		interval := limits.interval()
		if err != nil {
			interval = min(interval, startDelay)
		}
		due = time.Now().Add(min(passEveryMax, max(interval, restFactor*time.Since(began))))
	}
}

func (w *Worker) limits() (Limits, error) {
	setting, err := Parse(w.deps.Setting())
	if err != nil {
		return Limits{}, err
	}
	return setting.Limits()
}

func (l Limits) interval() time.Duration {
	interval := passEveryMax
	for _, limit := range [...]time.Duration{l.WaitingExecutions, l.SilentDevices, l.ExpiredTokens} {
		if limit > 0 {
			interval = min(interval, limit/4)
		}
	}
	return interval
}

func (w *Worker) pass(ctx context.Context, limits Limits) error {
	var ended, tokens int
	var jobsErr, tokensErr error
	if limits.ExpiredTokens > 0 {
		tokens, tokensErr = w.deps.RemoveTokens(ctx, w.deps.Now().Add(-limits.ExpiredTokens))
	}
	if limits.WaitingExecutions > 0 {
		ended, jobsErr = w.deps.EndWaiting(ctx, limits.WaitingExecutions)
	}
	forgotten, err := w.forgetSilent(ctx, limits)
	if ended+tokens+forgotten.Devices+forgotten.Series > 0 {
		w.logger.Info("cleanup finished", "executions", ended, "devices", forgotten.Devices, "series", forgotten.Series, "tokens", tokens)
	}
	return errors.Join(tokensErr, jobsErr, err)
}

func (w *Worker) record(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && w.failure == nil {
		w.since = time.Now()
		w.logger.Warn("cannot clean up, retrying", "err", err)
	}
	w.failure = err
}

// Failing reports whether the latest pass has failed.
func (w *Worker) Failing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure != nil
}

// Alarms reports that passes keep failing.
func (w *Worker) Alarms() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failure == nil || time.Since(w.since) < alarmAfter || w.deps.Setting() == "" {
		return nil
	}
	return []string{"the cleanup setting is not being applied: " + obs.OneLine(w.failure.Error())}
}
