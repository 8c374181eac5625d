package models

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// alarmAfter keeps a failover out of the cluster's status.
const alarmAfter = 30 * time.Second

// status is how a model fares on this node.
type status struct {
	logger  *slog.Logger
	metrics *metrics
	model   string

	mu           sync.Mutex
	report       v1.ModelStatus
	staleness    scoring.Staleness
	failingSince time.Time // zero while batches succeed
	waiting      string    // the device that report.Waiting names
}

// nodeReport is the status of a model on one node.
type nodeReport struct {
	v1.ModelStatus
	Staleness scoring.Staleness
}

func (s *status) snapshot() nodeReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := nodeReport{s.report, s.staleness}
	if report.State = v1.ModelRunning; !s.failingSince.IsZero() {
		report.State = v1.ModelFailing
	}
	return report
}

func (s *status) count(rows, failed int) {
	s.metrics.rows.WithLabelValues(s.model).Add(float64(rows))
	s.metrics.failed.WithLabelValues(s.model).Add(float64(failed))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Rows += int64(rows)
	s.report.Failed += int64(failed)
}

// countAlerts takes the stored results of a detector.
func (s *status) countAlerts(devices []*device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range devices {
		previous := d.lastOutput
		for i := range d.rows {
			if r := &d.results[i]; r.Verdict != nil {
				s.staleness.Add(previous, d.rows[i].Time, r.Values[1] == 1)
			}
			previous = max(previous, d.rows[i].Time)
		}
	}
}

func (s *status) resetAlerts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staleness = scoring.Staleness{}
}

// lacks records the history that a device lacks; "" is none.
func (s *status) lacks(device, what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if what != "" {
		s.waiting, s.report.Waiting = device, device+": "+what
	} else if s.waiting == device {
		s.waiting, s.report.Waiting = "", ""
	}
}

// note records an error that is not retried.
func (s *status) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.LastError, s.report.LastErrorAt = fmt.Sprintf("%.500s", obs.OneLine(err.Error())), new(v1.Time(time.Now().UnixMicro()))
}

// fail records an error after which the batch is retried.
func (s *status) fail(err error) {
	s.metrics.errors.WithLabelValues(s.model).Inc()
	s.note(err)
	s.mu.Lock()
	first := s.failingSince.IsZero()
	if first {
		s.failingSince = time.Now()
	}
	s.mu.Unlock()
	if first {
		s.logger.Warn("model failed, retrying", "err", err)
	}
}

func (s *status) succeed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failingSince = time.Time{}
}

func (s *status) alarm(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failingSince.IsZero() || now.Sub(s.failingSince) < alarmAfter {
		return ""
	}
	return fmt.Sprintf("model %s has been failing since %s: %s; see `sluice model show %[1]s`", s.model, s.failingSince.UTC().Format(time.RFC3339), s.report.LastError)
}
