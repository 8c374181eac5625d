package sentry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	sentrygo "github.com/getsentry/sentry-go"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

const (
	// The log sums up what is repeated. So many different errors are reported at once, and one in ten seconds after those: a
	// node must not use up the quota of a project.
	atOnceMax  = 30
	afterThose = 10 * time.Second

	requestMax = 3 * time.Second // also how long a start waits to report a crash, and a stop for what is left
	retryAfter = time.Minute     // for a crash, and after 429 without Retry-After
	pauseMax   = time.Hour
)

// Config of a Reporter.
type Config struct {
	DSN                  string
	Environment, Version string
	Node, Zone           string
	Secrets              []string // texts that no report may hold
}

// CheckDSN says what is wrong with a DSN, without repeating it.
func CheckDSN(dsn string) error {
	if _, err := sentrygo.NewDsn(dsn); err != nil {
		return errors.New("invalid DSN: use https://KEY@HOST/PROJECT from the project's client keys")
	}
	return nil
}

// Reporter sends events.
type Reporter struct {
	logger  *slog.Logger
	cfg     Config
	dsn     *sentrygo.Dsn
	secrets *strings.Replacer
	client  *http.Client
	limit   *rate.Limiter
	queue   chan *sentrygo.Event
	reports *prometheus.CounterVec

	// Owned by WatchCrashes, then by Run.
	unsent string    // file of a crash that is still to be reported; "" if there is none
	paused time.Time // until when the server wants nothing
}

// New returns a Reporter. It sends no errors before Run.
func New(logger *slog.Logger, cfg Config) (*Reporter, error) {
	dsn, err := sentrygo.NewDsn(cfg.DSN)
	if err != nil {
		return nil, CheckDSN(cfg.DSN)
	}
	r := &Reporter{
		logger: logger, cfg: cfg, dsn: dsn, secrets: hider(cfg.Secrets),
		limit: rate.NewLimiter(rate.Every(afterThose), atOnceMax), queue: make(chan *sentrygo.Event, atOnceMax),
		client: &http.Client{
			Transport: http.DefaultTransport.(*http.Transport).Clone(), Timeout: requestMax,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		reports: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_errors_reports_total", Help: "Error and crash reports for errors.dsn, by result: sent, failed, or dropped because there were too many.",
		}, []string{obs.KeyOutcome}),
	}
	for _, outcome := range []string{"sent", "failed", "dropped"} {
		r.reports.WithLabelValues(outcome)
	}
	return r, nil
}

// Register adds the metrics of r, which may be nil.
func (r *Reporter) Register(reg prometheus.Registerer) {
	if r != nil {
		reg.MustRegister(r.reports)
	}
}

// Report queues a line of the log. It neither blocks nor logs.
func (r *Reporter) Report(line slog.Record) {
	if r.limit.Allow() {
		select {
		case r.queue <- r.errorEvent(line):
			return
		default:
		}
	}
	r.reports.WithLabelValues("dropped").Inc()
}

// Run sends until ctx ends, and then what is left, for requestMax at most.
func (r *Reporter) Run(ctx context.Context) {
	defer r.client.CloseIdleConnections()
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(requestMax, cancel) })()
	var again <-chan time.Time
	for ctx.Err() == nil || len(r.queue) > 0 {
		if again == nil && r.unsent != "" {
			again = time.After(retryAfter)
		}
		select {
		case <-ctx.Done():
		case e := <-r.queue:
			r.send(requests, e)
		case <-again:
			again = nil
			r.sendCrash(requests)
		}
	}
}

// send reports whether the server has taken an event.
func (r *Reporter) send(ctx context.Context, e *sentrygo.Event) bool {
	if err := r.post(ctx, e); err != nil {
		r.reports.WithLabelValues("failed").Inc()
		r.logger.Warn("cannot send error report: check errors.dsn", "err", err) // as an error it would be reported
		return false
	}
	r.reports.WithLabelValues("sent").Inc()
	return true
}

// post sends an envelope: https://develop.sentry.dev/sdk/data-model/envelopes/
func (r *Reporter) post(ctx context.Context, e *sentrygo.Event) error {
	host := r.dsn.GetHost()
	if time.Now().Before(r.paused) {
		return fmt.Errorf("rate limited by %s", host)
	}
	event, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("encode event: %w", err)
	}
	body := fmt.Appendf(nil, "{\"event_id\":%q,\"sent_at\":%q}\n{\"type\":\"event\",\"length\":%d}\n%s\n", e.EventID, time.Now().UTC().Format(time.RFC3339Nano), len(event), event)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.dsn.GetAPIURL().String(), bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create request to %s: %w", host, err)
	}
	auth := "Sentry sentry_version=7, sentry_client=sluice/" + r.cfg.Version + ", sentry_key=" + r.dsn.GetPublicKey()
	if secret := r.dsn.GetSecretKey(); secret != "" {
		auth += ", sentry_secret=" + secret
	}
	req.Header.Set("X-Sentry-Auth", auth)
	req.Header.Set("Content-Type", "application/x-sentry-envelope")
	res, err := r.client.Do(req)
	if err != nil {
		return fmt.Errorf("post to %s: %w", host, errors.Unwrap(err))
	}
	_ = res.Body.Close() // the status says all
	if res.StatusCode == http.StatusTooManyRequests {
		pause := retryAfter
		if seconds, err := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 31); err == nil {
			pause = min(time.Duration(seconds)*time.Second, pauseMax)
		}
		r.paused = time.Now().Add(pause)
	}
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("%s returned %d %s", host, res.StatusCode, http.StatusText(res.StatusCode))
	}
	return nil
}
