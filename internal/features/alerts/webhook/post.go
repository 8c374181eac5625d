package webhook

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Result is the result of [Sender.Post].
type Result struct {
	Err        error // nil if the receiver has accepted the event
	Final      bool  // another attempt would get the same response
	DeadLetter bool  // the event was given up
	RetryAfter time.Duration
}

// Post makes one attempt. Attempts count from 1; attempt 0 is a test, which affects neither
// metrics nor dead letters.
func (s *Sender) Post(ctx context.Context, e Event, attempt int) Result {
	result := Result{Err: s.attempt(ctx, &e)}
	if answer := (*answerError)(nil); errors.As(result.Err, &answer) {
		result.Final, result.RetryAfter = answer.final, answer.after
	}
	switch {
	case attempt == 0:
	case result.Err == nil:
		s.metrics.sent.Inc()
	case ctx.Err() != nil:
	case result.Final || s.cfg.Attempts > 0 && attempt >= s.cfg.Attempts:
		result.DeadLetter = true
		s.bury(e, fmt.Sprintf("attempt %d: %v", attempt, result.Err))
	default:
		s.metrics.retries.Inc()
	}
	return result
}

// Abandon writes an event to the file of dead letters.
func (s *Sender) Abandon(e Event, reason string) { s.bury(e, reason) }

// SetWaiting sets the metric of waiting events to the length of the caller's queue.
func (s *Sender) SetWaiting(events int) { s.backlog.Store(int64(events)) }

// Config returns the configuration with its defaults.
func (s *Sender) Config() Config { return s.cfg }
