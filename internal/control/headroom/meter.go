package headroom

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

const (
	sampleEvery = 5 * time.Second
	window      = 2 * time.Minute // two flushes of the embedded store
	windowMin   = 10 * time.Second

	// The alarm begins when a usage after the loss of a zone has been above alarmFrom for alarmAfter, which outlasts the
	// catching up after a restart. The rest of the capacity is for reconnecting clients and the error of the estimate.
	alarmFrom  = 0.85
	alarmUntil = 0.80
	alarmAfter = 10 * time.Minute
)

// Headroom is the free share of the scarcest resource, from 0 to 1.
type Headroom struct {
	Ratio    float64
	Resource Resource
}

// Meter follows the headroom of one node, and is a prometheus.Collector. The zero value is ready, and safe for concurrent use.
type Meter struct {
	mu         sync.Mutex
	samples    []timedSample
	usages     []Usage   // nil until windowMin has passed
	scarce     Usage     // the subject of the alarm
	scarceFrom time.Time // zero while there is enough headroom
}

type timedSample struct {
	Sample
	at time.Time
}

// Run samples until ctx ends.
func (m *Meter) Run(ctx context.Context, read func() Sample) {
	ticker := tick.New(sampleEvery)
	defer ticker.Stop()
	for {
		m.add(time.Now(), read())
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
	}
}

func (m *Meter) add(now time.Time, s Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples = append(m.samples, timedSample{s, now})
	for len(m.samples) > 2 && now.Sub(m.samples[1].at) >= window {
		m.samples = slices.Delete(m.samples, 0, 1)
	}
	first := &m.samples[0]
	if now.Sub(first.at) < windowMin {
		return
	}
	m.usages = estimate(&first.Sample, &s, now.Sub(first.at))
	m.scarce = Usage{}
	for _, u := range m.usages {
		if u.Resource != Memory && u.AfterZoneLoss > m.scarce.AfterZoneLoss { // memory has its own alarm
			m.scarce = u
		}
	}
	switch {
	case m.scarce.AfterZoneLoss < alarmUntil:
		m.scarceFrom = time.Time{}
	case m.scarce.AfterZoneLoss > alarmFrom && m.scarceFrom.IsZero():
		m.scarceFrom = now
	}
}

func (m *Meter) latest() []Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usages
}

// Headroom returns false during the first seconds.
func (m *Meter) Headroom() (now, afterZoneLoss Headroom, ok bool) {
	usages := m.latest()
	if usages == nil {
		return now, afterZoneLoss, false
	}
	u := slices.MaxFunc(usages, func(a, b Usage) int { return cmp.Compare(a.Now, b.Now) })
	v := slices.MaxFunc(usages, func(a, b Usage) int { return cmp.Compare(a.AfterZoneLoss, b.AfterZoneLoss) })
	return Headroom{1 - u.Now, u.Resource}, Headroom{1 - v.AfterZoneLoss, v.Resource}, true
}

var remedies = map[Resource]string{
	CPU:         "add cores or nodes",
	Connections: "add nodes, or raise the connection limit",
	Database:    "use a faster database server, or a longer store.batch_window",
}

// Alarm returns the node's alarm, or "".
func (m *Meter) Alarm() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scarceFrom.IsZero() || time.Since(m.scarceFrom) < alarmAfter {
		return ""
	}
	u := m.scarce
	return fmt.Sprintf("its headroom is %.0f%%, and %.0f%% after the loss of a zone, limited by %s: %s",
		100*(1-u.Now), 100*(1-u.AfterZoneLoss), u.Resource, remedies[u.Resource])
}

// Scarce reports whether the headroom is low, however briefly.
func (m *Meter) Scarce() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.scarceFrom.IsZero()
}

var (
	nowDesc = prometheus.NewDesc("sluice_node_headroom_ratio",
		"Estimated free share of this node's capacity over two minutes. The lowest resource is the limit.", []string{"resource"}, nil)
	zoneLossDesc = prometheus.NewDesc("sluice_node_zone_loss_headroom_ratio",
		"Estimated free share of this node's capacity after the loss of the largest other zone.", []string{"resource"}, nil)
)

// Describe implements prometheus.Collector.
func (m *Meter) Describe(out chan<- *prometheus.Desc) {
	out <- nowDesc
	out <- zoneLossDesc
}

// Collect implements prometheus.Collector.
func (m *Meter) Collect(out chan<- prometheus.Metric) {
	for _, u := range m.latest() {
		out <- prometheus.MustNewConstMetric(nowDesc, prometheus.GaugeValue, 1-u.Now, string(u.Resource))
		out <- prometheus.MustNewConstMetric(zoneLossDesc, prometheus.GaugeValue, 1-u.AfterZoneLoss, string(u.Resource))
	}
}
