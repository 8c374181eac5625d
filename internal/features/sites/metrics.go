package sites

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// collector exports the sites on the node that watches them, so that each series exists once in the cluster.
type collector struct{ watched *atomic.Pointer[[]v1.Site] }

func siteDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, append([]string{"site"}, labels...), nil)
}

var (
	infoDesc     = siteDesc("sluice_site_info", "Version and platform of the site's agent.", "version", "platform")
	onlineDesc   = siteDesc("sluice_site_online", "Whether the site's agent is connected.")
	contactDesc  = siteDesc("sluice_site_last_contact_timestamp_seconds", "Time of the last packet from the site.")
	backlogDesc  = siteDesc("sluice_site_backlog_messages", "Messages that waited at the site at the last contact.")
	problemsDesc = siteDesc("sluice_site_problems", "Faults that the site's agent reports.")
	droppedDesc  = siteDesc("sluice_site_dropped_messages_total", "Messages that the site dropped from a full queue.")
	damagedDesc  = siteDesc("sluice_site_damaged_records_total", "Queue records that the site could not read.")
)

// Describe implements prometheus.Collector.
func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{infoDesc, onlineDesc, contactDesc, backlogDesc, problemsDesc, droppedDesc, damagedDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	list := c.watched.Load()
	if list == nil {
		return
	}
	for i := range *list {
		s, online := &(*list)[i], 0.0
		if s.State == v1.SiteOnline {
			online = 1
		}
		out <- prometheus.MustNewConstMetric(onlineDesc, prometheus.GaugeValue, online, s.ID)
		if s.State == v1.SiteNew {
			continue
		}
		out <- prometheus.MustNewConstMetric(infoDesc, prometheus.GaugeValue, 1, s.ID, s.Version, s.Platform)
		out <- prometheus.MustNewConstMetric(contactDesc, prometheus.GaugeValue, float64(s.LastContact)/1e6, s.ID)
		out <- prometheus.MustNewConstMetric(backlogDesc, prometheus.GaugeValue, float64(s.Backlog), s.ID)
		out <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(len(s.Problems)), s.ID)
		out <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue, float64(s.Dropped), s.ID)
		out <- prometheus.MustNewConstMetric(damagedDesc, prometheus.CounterValue, float64(s.Damaged), s.ID)
	}
}
