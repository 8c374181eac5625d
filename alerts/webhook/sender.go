package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/alerting/hook"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Event is what a receiver reads.
type Event struct {
	Kind     string          `json:"event"`  // opened, changed or closed
	ID       string          `json:"id"`     // of the anomaly
	Change   uint64          `json:"change"` // number of the change: an event is told apart by id and change
	Severity float64         `json:"severity"`
	Grade    string          `json:"grade"`
	Anomaly  json.RawMessage `json:"anomaly"` // as the API lists it

	// Done is called once the event is taken, is a dead letter on the disk or is
	// not wanted at all; it must not block. With it, an event that still waits when
	// the node stops is no dead letter: whoever keeps it sends it again.
	Done func() `json:"-"`
	// Moved reports that another node delivers the event now; this one forgets it. It is
	// asked before each attempt, and must not block; nil: that never happens.
	Moved func() bool `json:"-"`
}

func (e *Event) done() {
	if e.Done != nil {
		e.Done()
	}
}

// key tells events apart: a repeat has the same.
func (e *Event) key() string {
	return e.ID + " " + e.Kind + " " + strconv.FormatUint(e.Change, 10)
}

// Sender delivers events. Send may be called from many goroutines, Run once.
type Sender struct {
	logger  *slog.Logger
	metrics *metrics
	cfg     Config
	client  *http.Client
	queue   *queue
	dead    chan deadLetter // events that Send had no room for
	letters letters
	backlog atomic.Int64 // see SetWaiting

	// Of the goroutine of Run.
	failures int       // of the receiver, since it last answered as it should
	resume   time.Time // no attempt before
}

// New makes a sender that Run starts.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config) (*Sender, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.defaults()
	s := &Sender{
		logger: logger, cfg: cfg, queue: newQueue(), dead: make(chan deadLetter, deadMax), letters: letters{path: cfg.DeadLetters, keys: cfg.Keyring},
		client: &http.Client{Timeout: cfg.Timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
	s.metrics = newMetrics(reg, func() float64 {
		n, _, _ := s.queue.late()
		return float64(int64(n) + s.backlog.Load())
	})
	return s, nil
}

// Send queues an event; it never blocks.
func (s *Sender) Send(e Event) {
	if e.Severity < s.cfg.SeverityMin {
		e.done()
		return
	}
	if s.queue.add(&e, time.Now()) {
		return
	}
	select {
	case s.dead <- deadLetter{Reason: "delivery queue is full", Event: e}:
		s.queue.signal()
	default:
		s.metrics.lost.Inc()
		s.logger.Error("anomaly event lost: delivery queue and dead letter queue are both full", "id", e.ID)
	}
}

// Run delivers until ctx ends; what waits then and is kept by nobody becomes dead letters.
func (s *Sender) Run(ctx context.Context) {
	for ctx.Err() == nil {
		now := time.Now()
		w, at := s.queue.next(now)
		if s.resume.After(now) {
			w, at = nil, s.resume
		}
		if w == nil {
			s.wait(ctx, now, at)
		} else if e := s.queue.event(w); e.Moved != nil && e.Moved() {
			s.queue.remove(w)
		} else if err := s.attempt(ctx, &e); ctx.Err() == nil || err == nil {
			s.settle(w, err, time.Now())
		}
		s.overflow()
	}
	for _, w := range s.queue.older(time.Now().Add(time.Hour)) {
		if e := s.queue.remove(w); e.Done == nil {
			s.bury(e, "the node stopped before delivery")
		}
	}
}

// wait returns when Send was called, or at a time that is not zero.
func (s *Sender) wait(ctx context.Context, now, at time.Time) {
	var due <-chan time.Time
	if !at.IsZero() {
		t := time.NewTimer(at.Sub(now))
		defer t.Stop()
		due = t.C
	}
	select {
	case <-ctx.Done():
	case <-due:
	case <-s.queue.wake:
	}
}

// overflow writes down what Send had no room for.
func (s *Sender) overflow() {
	for {
		select {
		case d := <-s.dead:
			s.bury(d.Event, d.Reason)
		default:
			return
		}
	}
}

// settle does what follows from an attempt.
func (s *Sender) settle(w *waiting, err error, now time.Time) {
	var answer answerError
	if a := (*answerError)(nil); errors.As(err, &a) {
		answer = *a
	}
	if err == nil || answer.final {
		s.failures, s.resume = 0, time.Time{}
	}
	if err == nil {
		s.metrics.sent.Inc()
		e := s.queue.remove(w)
		e.done()
		return
	}
	s.queue.retry(w, err, now.Add(max(answer.after, s.pause(w.attempts+1))))
	if answer.final || s.cfg.Attempts > 0 && w.attempts >= s.cfg.Attempts {
		s.bury(s.queue.remove(w), fmt.Sprintf("attempt %d: %v", w.attempts, err))
	} else {
		s.metrics.retries.Inc()
	}
	if answer.final {
		return
	}
	s.failures++
	pause := max(answer.after, s.pause(s.failures))
	s.resume = now.Add(pause)
	if s.failures&(s.failures-1) == 0 { // the first, second, fourth, eighth ...: an outage is no flood
		s.logger.Warn("anomaly event delivery failed, retrying", "id", w.ID, "err", err, "failures", s.failures, "pause", pause)
	}
	for _, old := range s.queue.older(now.Add(-s.cfg.Keep)) {
		s.bury(s.queue.remove(old), fmt.Sprintf("undelivered after %v: %v", s.cfg.Keep, err))
	}
}

// pause is the time after the n-th failure in a row.
func (s *Sender) pause(n int) time.Duration {
	return retry.Delay(n-1, s.cfg.Pause, max(pauseMax, s.cfg.Pause))
}

func (s *Sender) attempt(ctx context.Context, e *Event) error {
	body, err := json.Marshal(e)
	if err != nil {
		return &answerError{status: fmt.Sprintf("nothing, because the event could not be encoded: %v", err), final: true}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("build request: %w", err)
	}
	stamp := strconv.FormatInt(clock.Wall(time.Now()).Unix(), 10)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Sluice-Event", e.key())
	req.Header.Set("X-Sluice-Timestamp", stamp)
	if s.cfg.Secret != "" {
		req.Header.Set("X-Sluice-Signature", Signature(s.cfg.Secret, stamp, body))
	}
	res, err := s.client.Do(req)
	if u := (*url.Error)(nil); errors.As(err, &u) {
		err = u.Err // without the URL, whose path may be a secret
	}
	if err != nil {
		return fmt.Errorf("post to %s: %w", req.URL.Host, err)
	}
	defer func() { _ = res.Body.Close() }()                              // nothing of it is used
	_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, answerBytesMax)) // so that the connection can be used again
	return judge(res, time.Now())
}

// Signature is what a receiver computes too and compares in constant time.
func Signature(secret, timestamp string, body []byte) string {
	return hook.Signature(secret, timestamp, body)
}

// bury writes a dead letter, durably.
func (s *Sender) bury(e Event, reason string) {
	s.metrics.dead.Inc()
	s.logger.Error("undeliverable anomaly event written to the dead letter file", "id", e.ID, "reason", reason, "file", s.cfg.DeadLetters)
	if err := s.letters.put(&deadLetter{Time: time.Now().UTC(), Reason: reason, Event: e}); err != nil {
		s.metrics.lost.Inc()
		s.logger.Error("anomaly event lost", "id", e.ID, "err", err)
	}
	e.done()
}

// Troubles is what an operator should know: events that have waited for long, and those
// that were given up.
func (s *Sender) Troubles(now time.Time) (out []string) {
	if n, since, err := s.queue.late(); !since.IsZero() && now.Sub(since) >= lateAfter {
		out = append(out, fmt.Sprintf("%d anomaly events are waiting for the webhook, the oldest since %s: %v; events become dead letters after %v",
			n, since.UTC().Format(time.RFC3339), err, s.cfg.Keep))
	}
	n, last, lost := s.letters.given()
	if n == 0 {
		return out
	}
	text := fmt.Sprintf("%d anomaly events could not be delivered, the last at %s: %s", n, last.Time.Format(time.RFC3339), last.Reason)
	if lost != nil {
		return append(out, fmt.Sprintf("%s; some could not be written to the dead letter file: %v", text, lost))
	}
	return append(out, fmt.Sprintf("%s; resend the events in %s manually if needed, then move the file elsewhere", text, s.cfg.DeadLetters))
}
