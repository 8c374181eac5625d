package tiering

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

type metrics struct {
	written, rewritten, removed, failures prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, current func() usage) *metrics {
	f := promauto.With(reg)
	gauge := func(name, help string, value func() float64) {
		help += " A new leader counts them from its first maintenance run."
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: "sluice_tier_" + name, Help: help}, value)
	}
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: "sluice_tier_" + name, Help: help})
	}
	gauge("objects", "Tiered objects that this node maintains.", func() float64 { return current().objects })
	gauge("bytes", "Size of the tiered objects that this node maintains.", func() float64 { return current().bytes })
	gauge("rows", "Rows in the tiered objects that this node maintains.", func() float64 { return current().rows })
	return &metrics{
		written:   counter("written_bytes_total", "Bytes uploaded to the tier."),
		rewritten: counter("rewritten_objects_total", "Objects rewritten for deletions or retention rules."),
		removed:   counter("removed_objects_total", "Objects removed from the bucket."),
		failures:  counter("failures_total", "Failed maintenance runs of the tier. The next run resumes the work."),
	}
}

type usage struct{ objects, bytes, rows float64 }

func (u *usage) add(c *tier.Catalog) {
	for _, o := range c.Objects {
		u.objects++
		u.bytes += float64(o.Bytes)
		u.rows += float64(o.Rows)
	}
}

// recordUsage keeps the size of a catalog, so that a scrape does not wait for a database.
func (w *Worker) recordUsage(id telemetry.ShardID, c *tier.Catalog) {
	var total usage
	total.add(c)
	s := w.state(id)
	w.mu.Lock()
	defer w.mu.Unlock()
	s.usage = total
}

// ledUsage sums the catalogs that this node still leads, so that a sum over all nodes counts no object twice.
func (w *Worker) ledUsage() (total usage) {
	led := w.Catalogs.Led()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range led {
		if s := w.shards[id]; s != nil {
			total.objects += s.usage.objects
			total.bytes += s.usage.bytes
			total.rows += s.usage.rows
		}
	}
	return total
}
