package tables

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// failingAfter keeps a restart or a failover out of the cluster's status, and stalledAfter a large deletion.
	failingAfter = 30 * time.Second
	stalledAfter = 5 * time.Minute
	// The alarms for misfits and for lost readings last this long.
	misfitsFor = time.Hour
	lossFor    = 24 * time.Hour
)

type metrics struct{ rows, misfits, errors *prometheus.CounterVec }

func newMetrics(reg prometheus.Registerer) *metrics {
	f, labels := promauto.With(reg), []string{"table"}
	return &metrics{
		rows:    f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_table_rows_total", Help: "Rows that this node has written to a table."}, labels),
		misfits: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_table_misfits_total", Help: "Values that did not fit their column, and rows that a table refused."}, labels),
		errors:  f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_table_errors_total", Help: "Failed attempts to write to a table."}, labels),
	}
}

func (m *metrics) forget(name string) {
	for _, counters := range []*prometheus.CounterVec{m.rows, m.misfits, m.errors} {
		counters.DeleteLabelValues(name)
	}
}

// status is the health of one worker.
type status struct {
	logger  *slog.Logger
	metrics *metrics
	name    string

	mu               sync.Mutex
	pendingSince     time.Time // the first attempt since the last success; zero if there is none
	failure, misfit  string
	misfitAt, lossAt time.Time
}

func newStatus(logger *slog.Logger, m *metrics, name string) *status {
	return &status{logger: logger.With("table", name), metrics: m, name: name}
}

func (s *status) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingSince.IsZero() {
		s.pendingSince = time.Now()
	}
}

// end records the outcome of an attempt.
func (s *status) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.pendingSince = time.Time{}
		s.failure = ""
		return
	}
	s.metrics.errors.WithLabelValues(s.name).Inc()
	if text := fmt.Sprintf("%.500s", obs.OneLine(err.Error())); text != s.failure {
		s.failure = text
		s.logger.Warn("cannot write the table, retrying", "err", text)
	}
}

func (s *status) written(rows int, m misfits) {
	s.metrics.rows.WithLabelValues(s.name).Add(float64(rows))
	if m.count == 0 {
		return
	}
	s.metrics.misfits.WithLabelValues(s.name).Add(float64(m.count))
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.misfitAt) >= misfitsFor {
		s.logger.Warn("values do not fit the table", "example", m.example)
	}
	s.misfit = m.example
	s.misfitAt = time.Now()
}

func (s *status) lost(shard telemetry.ShardID) {
	s.logger.Error("readings have expired before the table got them", "shard", shard)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lossAt = time.Now()
}

func (s *status) alarms(now time.Time) (alarms []alarm.Alarm) {
	subject := "table/" + s.name
	s.mu.Lock()
	defer s.mu.Unlock()
	if pending := now.Sub(s.pendingSince); !s.pendingSince.IsZero() && (s.failure != "" && pending >= failingAfter || pending >= stalledAfter) {
		alarms = append(alarms, alarm.Newf(alarm.TableFailing, subject,
			"table %s cannot be written: %s", s.name, cmp.Or(s.failure, "the database does not answer")))
	}
	if now.Sub(s.misfitAt) < misfitsFor {
		alarms = append(alarms, alarm.Newf(alarm.TableMisfits, subject, "table %s: %s", s.name, s.misfit))
	}
	if now.Sub(s.lossAt) < lossFor {
		alarms = append(alarms, alarm.Newf(alarm.ConsumerRecordsLost, "consumer/"+consumerOf(s.name),
			"table %s lacks readings that expired before they were written", s.name))
	}
	return alarms
}

// misfits counts the values and rows that did not reach their columns.
type misfits struct {
	count   int
	example string
}

func (m *misfits) add(describe func() string) {
	if m.count == 0 {
		m.example = describe()
	}
	m.count++
}
