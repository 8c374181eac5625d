package node

import (
	"cmp"
	"fmt"
	"maps"
)

// shared are settings that should be the same on all nodes, without secrets.
func (c *Config) shared() map[string]string {
	shown := *c
	shown.HideSecrets()
	out := map[string]string{
		"cluster.isolated": fmt.Sprint(c.Cluster.Isolated),
		"store.retention":  c.Store.Retention.String(), "wal.encryption.enabled": fmt.Sprint(c.WAL.Encryption.enabled()),
		"alerts.webhook.url": shown.Alerts.Webhook.URL, "alerts.webhook.severity_min": fmt.Sprint(c.Alerts.Webhook.SeverityMin),
	}
	if b := shown.firmwareBucket(); b.Endpoint != "" {
		out["firmware.bucket.endpoint"], out["firmware.bucket.name"], out["firmware.bucket.prefix"] = b.Endpoint, b.Name, b.Prefix
	}
	out["shadows.size_kib_max"], out["shadows.history"] = fmt.Sprint(c.Shadows.SizeKiBMax), fmt.Sprint(c.Shadows.History)
	out["http.auth.anonymous"] = string(c.anonymousRole())
	for _, section := range c.access() {
		maps.Copy(out, section)
	}
	if c.Store.Database != "" {
		out["store.chunk"], out["store.compress_after"] = c.Store.Chunk.String(), c.Store.CompressAfter.String()
		out["store.columnar"] = cmp.Or(c.Store.Columnar, "auto")
		if v := c.Store.AcceptTimescaleDB; v != "" { // earlier releases report no value
			out["store.accept_timescaledb"] = v
		}
		out["store.batch_window"] = c.Store.BatchWindow.String()
		out["store.minute_retention"] = c.Store.MinuteRetention.String()
		out["store.aggregate_retention"], out["store.aggregate_refresh"] = c.Store.AggregateRetention.String(), c.Store.AggregateRefresh.String()
	}
	if c.Store.LocalRetention > 0 {
		out["store.local_retention"] = c.Store.LocalRetention.String()
	}
	if c.Store.Database == "" || c.Store.LocalRetention > 0 {
		b := shown.ArchiveBucket()
		out["archive.endpoint"], out["archive.bucket"], out["archive.prefix"] = b.Endpoint, b.Name, b.Prefix
	}
	return out
}
