// Package analytics is the cluster's side of processing at the edge. It gathers the detector settings, rules and models
// for each site, and passes the site's alerts to the shards. It has only caches; see internal/edge/monitor/DESIGN.md.
package analytics
