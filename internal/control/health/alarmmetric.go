package health

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/tick"
)

// examineInterval matches the usual scrape interval.
const examineInterval = 15 * time.Second

var alarmDesc = prometheus.NewDesc("sluice_cluster_alarm", "1 for each current alarm. Several nodes may export the same alarm.",
	[]string{"code", "severity", "subject"}, nil)

// AlarmCollector exports the alarms of a node, and those of the cluster that Run has found. A scrape contacts no other node.
type AlarmCollector struct {
	own     *Alarms
	cluster atomic.Pointer[[]alarm.Alarm]
}

// NewAlarmCollector returns a collector for a node's alarms.
func NewAlarmCollector(own *Alarms) *AlarmCollector { return &AlarmCollector{own: own} }

// Run refreshes the cluster's alarms until ctx ends. After an error, the previous alarms remain.
func (c *AlarmCollector) Run(ctx context.Context, examine func(context.Context) ([]alarm.Alarm, error)) {
	ticker := tick.New(examineInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		attempt, cancel := context.WithTimeout(ctx, examineInterval)
		if list, err := examine(attempt); err == nil {
			c.cluster.Store(&list)
		}
		cancel()
	}
}

// Describe implements prometheus.Collector.
func (c *AlarmCollector) Describe(out chan<- *prometheus.Desc) { out <- alarmDesc }

// Collect implements prometheus.Collector.
func (c *AlarmCollector) Collect(out chan<- prometheus.Metric) {
	list := c.own.Details()
	if found := c.cluster.Load(); found != nil {
		list = append(list, *found...)
	}
	for _, a := range alarm.Merge(list) {
		m, err := prometheus.NewConstMetric(alarmDesc, prometheus.GaugeValue, 1, string(a.Code), string(a.Severity), a.Subject)
		if err == nil { // a subject with invalid UTF-8 must not fail the scrape
			out <- m
		}
	}
}
