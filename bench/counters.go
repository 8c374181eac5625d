package bench

import (
	"context"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Counters are totals over all nodes.
type Counters struct {
	Bytes, CrossZone, Writes, Blocks, Entries, Syncs, Disk float64
}

func (s *Counters) Read(ctx context.Context, c *devcluster.Cluster) error {
	for _, n := range c.Nodes() {
		v, err := Scrape(ctx, n, "sluice_mux_sent_bytes_total", "sluice_mux_cross_zone_sent_bytes_total", "sluice_mux_writes_total",
			"sluice_ingest_blocks_total", "sluice_shard_proposed_entries_total", "sluice_wal_commits_total")
		if err != nil {
			return err
		}
		*s = Counters{s.Bytes + v[0], s.CrossZone + v[1], s.Writes + v[2], s.Blocks + v[3], s.Entries + v[4], s.Syncs + v[5], 0}
	}
	s.Disk = diskBytesWritten(c.Nodes()[0].Data)
	return nil
}
