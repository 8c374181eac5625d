package feed

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/telemetry"
)

// measureInterval is how often a node measures the lag in the shards that it leads.
const measureInterval = 5 * time.Second

// maintainEvery is the number of measurements per tail.OpMaintain.
const maintainEvery = 12

// Consumer describes a consumer by the records after its committed position.
type Consumer struct {
	Name    string
	Records uint64    // an upper bound: it can include duplicates and deleted readings
	Oldest  time.Time // when the first of them was received; zero if there is none
	Expires time.Time // when retention may drop it; zero for never
	Dropped []telemetry.ShardID
	Missing []telemetry.ShardID // that lack the consumer, because creating or deleting it has failed
	Shards  map[telemetry.ShardID]tail.Lag
}

// Consumers lists all consumers by name.
func (s *Service) Consumers(ctx context.Context) ([]Consumer, error) { return s.list(ctx, "") }

// Consumer describes one consumer.
func (s *Service) Consumer(ctx context.Context, name string) (Consumer, error) {
	if _, err := s.begin(name); err != nil {
		return Consumer{}, err
	}
	list, err := s.list(ctx, name)
	if err != nil {
		return Consumer{}, err
	}
	if len(list) == 0 {
		return Consumer{}, notFoundError{consumer: name}
	}
	return list[0], nil
}

func (s *Service) list(ctx context.Context, name string) ([]Consumer, error) {
	c, err := s.cluster()
	if err != nil {
		return nil, err
	}
	list, err := s.measure(ctx, c.all(), tail.Request{Op: tail.OpLags, Consumer: name})
	for i := range list {
		for id := range telemetry.ShardID(c.Shards) {
			if _, ok := list[i].Shards[id]; !ok {
				list[i].Missing = append(list[i].Missing, id)
			}
		}
	}
	return list, err
}

// measure sums the lags of some shards. With an error, it returns those of the others.
func (s *Service) measure(ctx context.Context, ids []telemetry.ShardID, q tail.Request) (list []Consumer, err error) {
	var mu sync.Mutex
	lags := map[string]map[telemetry.ShardID]tail.Lag{}
	err = each(ids, func(id telemetry.ShardID) error {
		a, err := s.router.Feed(ctx, id, q)
		mu.Lock()
		defer mu.Unlock()
		for _, l := range a.Lags {
			if lags[l.Consumer] == nil {
				lags[l.Consumer] = map[telemetry.ShardID]tail.Lag{}
			}
			lags[l.Consumer][id] = l
		}
		return err
	})
	for _, name := range slices.Sorted(maps.Keys(lags)) {
		list = append(list, sum(name, lags[name], s.cfg.Retention()))
	}
	return list, err
}

func sum(name string, shards map[telemetry.ShardID]tail.Lag, retention time.Duration) Consumer {
	c := Consumer{Name: name, Shards: shards}
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		l := shards[id]
		c.Records += l.Records
		if oldest := time.UnixMicro(l.Oldest); l.Oldest != 0 && (c.Oldest.IsZero() || oldest.Before(c.Oldest)) {
			c.Oldest = oldest
		}
		if l.Dropped {
			c.Dropped = append(c.Dropped, id)
		}
	}
	if retention > 0 && !c.Oldest.IsZero() {
		c.Expires = c.Oldest.Add(retention)
	}
	return c
}

// Lag returns the age of the oldest unread record.
func (c *Consumer) Lag(now time.Time) time.Duration {
	if c.Oldest.IsZero() {
		return 0
	}
	return max(0, now.Sub(c.Oldest))
}

// AtRisk reports whether more than half of the retention of an unread record has passed.
func (c *Consumer) AtRisk(now time.Time) bool {
	return !c.Expires.IsZero() && now.Sub(c.Oldest) > c.Expires.Sub(now)
}

// Run updates the metrics and alarms, and maintains the shards that this node leads, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	ticker := tick.New(measureInterval)
	defer ticker.Stop()
	var known []Consumer
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		if _, err := s.cluster(); err != nil {
			continue
		}
		led := s.Led()
		if list, err := s.measure(ctx, led, tail.Request{Op: tail.OpLags, Peek: true}); err == nil {
			known = list
		} else { // the unread records keep ageing
			s.logger.Debug("cannot measure the lag of the feed", "err", err)
		}
		s.report(known, time.Now())
		if n%maintainEvery != 0 {
			continue
		}
		for _, id := range led {
			if _, err := s.router.Feed(ctx, id, tail.Request{Op: tail.OpMaintain, Peek: true}); err != nil {
				s.logger.Debug("feed maintenance failed", "shard", id, "err", err)
			}
		}
	}
}

func (s *Service) report(list []Consumer, now time.Time) {
	var alarms []alarm.Alarm
	for i := range list {
		// The texts name no shard or figure, so that the nodes' alarms for one consumer are equal.
		switch c := &list[i]; {
		case len(c.Dropped) > 0:
			alarms = append(alarms, alarm.Newf(alarm.ConsumerRecordsLost, "consumer/"+c.Name,
				"feed consumer %s has lost unread records and cannot continue: skip them with `sluice feed accept-loss %[1]s`", c.Name))
		case c.AtRisk(now):
			alarms = append(alarms, alarm.Newf(alarm.ConsumerLagging, "consumer/"+c.Name,
				"feed consumer %s lags by more than half of the retention and will lose unread records: resume it, raise the retention or delete it (see `sluice feed consumers`)", c.Name))
		}
	}
	s.alarms.Store(&alarms)
	s.metrics.set(list, now)
}

// Alarms names the consumers that have lost unread records in the shards that this node leads, or are about to.
func (s *Service) Alarms() []alarm.Alarm {
	if alarms := s.alarms.Load(); alarms != nil {
		return slices.Clone(*alarms)
	}
	return nil
}

type metrics struct {
	records                prometheus.Counter
	lagRecords, lagSeconds *prometheus.GaugeVec
	consumers              []string // that have series; owned by Run
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f, labels := promauto.With(reg), []string{"consumer"}
	return &metrics{
		records:    f.NewCounter(prometheus.CounterOpts{Name: "sluice_feed_records_total", Help: "Feed records delivered by this node."}),
		lagRecords: f.NewGaugeVec(prometheus.GaugeOpts{Name: "sluice_feed_lag_records", Help: "Uncommitted records of a feed consumer in the shards that this node leads."}, labels),
		lagSeconds: f.NewGaugeVec(prometheus.GaugeOpts{Name: "sluice_feed_lag_seconds", Help: "Age of the oldest uncommitted record of a feed consumer in the shards that this node leads."}, labels),
	}
}

func (m *metrics) set(list []Consumer, now time.Time) {
	var names []string
	for i := range list {
		c := &list[i]
		names = append(names, c.Name)
		m.lagRecords.WithLabelValues(c.Name).Set(float64(c.Records))
		m.lagSeconds.WithLabelValues(c.Name).Set(c.Lag(now).Seconds())
	}
	for _, name := range m.consumers {
		if !slices.Contains(names, name) {
			m.lagRecords.DeleteLabelValues(name)
			m.lagSeconds.DeleteLabelValues(name)
		}
	}
	m.consumers = names
}
