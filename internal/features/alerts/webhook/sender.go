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

	"github.com/sluice-iot/sluice/internal/features/alerts/hook"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Event is what a receiver reads.
type Event struct {
	Kind     string          `json:"event"`  // opened, changed or closed
	ID       string          `json:"id"`     // of the anomaly
	Change   uint64          `json:"change"` // number of the change: an event is told apart by id and change
	Severity float64         `json:"severity"`
	Grade    string          `json:"grade"`
	Anomaly  json.RawMessage `json:"anomaly"` // as the API lists it

}

// key tells events apart: a repeat has the same.
func (e *Event) key() string {
	return e.ID + " " + e.Kind + " " + strconv.FormatUint(e.Change, 10)
}

// Sender delivers events. It is safe for concurrent use.
type Sender struct {
	logger  *slog.Logger
	metrics *metrics
	cfg     Config
	client  *http.Client
	letters letters
	backlog atomic.Int64 // see SetWaiting

}

// New makes a sender.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config) (*Sender, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.defaults()
	s := &Sender{
		logger: logger, cfg: cfg, letters: letters{path: cfg.DeadLetters, keys: cfg.Keyring},
		client: &http.Client{Timeout: cfg.Timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
	s.metrics = newMetrics(reg, func() float64 { return float64(s.backlog.Load()) })
	return s, nil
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
}

// Troubles returns an alarm while the file has dead letters of this process.
func (s *Sender) Troubles() (out []string) {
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
