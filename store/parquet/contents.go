package parquet

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadFlushes returns consecutive flushes of one file, from the one that begins at from. They end no later than upTo, and have
// about rowsMax rows unless one is larger. Each is verified by its digest. A range without rows may come as one empty flush.
//
// The file is returned too. If it has rollups, its flushes are complete only together, and differ from those of other replicas.
func (s *Store) ReadFlushes(ctx context.Context, shard telemetry.ShardID, from, upTo uint64, rowsMax int) (flushes []store.Flush, file store.Segment, err error) {
	err = s.feedSegments(ctx, shard, from, upTo, func(list []store.Segment) error {
		file = list[0]
		switch {
		case file.From > from:
			return &IncompleteError{Shard: shard, Missing: []store.Range{{From: from, To: file.From}}}
		case file.Expired:
			empty := &telemetry.Batch{Namespace: s.cfg.Namespace, Shard: shard, From: from, To: min(file.To, upTo)}
			flushes = []store.Flush{{Batch: empty, Expired: true}}
			return nil
		}
		read := func(f *segmentFile, parts []part, lo, hi int) (err error) {
			end, rows := lo+1, parts[lo].Rows
			for ; end < hi && rows+parts[end].Rows <= uint64(rowsMax); end++ {
				rows += parts[end].Rows
			}
			if first, last := &parts[lo], &parts[end-1]; first.From < from && first.Rows > 0 || last.To > upTo && last.Rows > 0 {
				return fmt.Errorf("read entries (%d, %d] of shard %d: they divide a flush of segment %v", from, upTo, shard, file.Range())
			}
			if flushes, err = s.extractFlushes(ctx, f, lo, end, file.Rolled); err != nil {
				return s.damage(ctx, &file, err)
			}
			last := flushes[len(flushes)-1]
			flushes[0].From, last.To = from, min(last.To, upTo)
			return nil
		}
		if !file.Rolled {
			read = s.throughExcerpt(ctx, &file, read)
		}
		return s.feedParts(ctx, &file, from, upTo, read)
	})
	return flushes, file, err
}

// extractFlushes decodes parts [lo, hi) of a file.
func (s *Store) extractFlushes(ctx context.Context, f *segmentFile, lo, hi int, rolled bool) ([]store.Flush, error) {
	batches, err := s.extractParts(ctx, f, lo, hi)
	if err != nil {
		return nil, err
	}
	flushes := make([]store.Flush, len(batches))
	for i, b := range batches {
		flushes[i] = store.Flush{Batch: b, FileRows: len(b.Rows)}
		if rolled {
			b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool { return telemetry.IsRollup(b.Sensors[r.Sensor]) })
		}
	}
	if !rolled {
		return flushes, nil
	}
	rows := map[*store.Rollup][]scan.Summary{}
	err = s.attachRollups(ctx, f, lo, flushes, rows)
	for i := range flushes {
		var pieces []*store.Rollup
		for _, r := range flushes[i].Rollups {
			pieces = append(pieces, rollupPieces(r, rows[r])...)
		}
		flushes[i].Rollups = pieces
	}
	return flushes, err
}

// attachRollups gives each flush the rollups whose first row it has, and collects their rows. flushes[0] is part number first.
func (s *Store) attachRollups(ctx context.Context, f *segmentFile, first int, flushes []store.Flush, rows map[*store.Rollup][]scan.Summary) error {
	c, err := newCursor(f, &decoder{zstd: s.zstd})
	if err != nil {
		return err
	}
	var device, sensor string
	series := store.Rollups{}
	for {
		if ok, err := c.ready(ctx); err != nil || !ok {
			return err
		}
		row := c.at(c.row)
		part, err := c.take()
		if err != nil {
			return err
		}
		if !telemetry.IsRollup(c.head.sensor) {
			continue
		}
		if name := telemetry.SensorOf(c.head.sensor); c.head.device != device || name != sensor {
			device, sensor = c.head.device, name
			clear(series)
		}
		p := store.Point{Time: row.Time, Received: row.Received, Sensor: c.head.sensor, Value: row.Value, Score: row.Score}
		created := series.AddRow(p)
		if i := part - first; created != nil && i >= 0 && i < len(flushes) {
			created.Device = device
			flushes[i].Rollups = append(flushes[i].Rollups, created)
		}
		if r := series.Of(&p); r.Device != "" {
			rows[r] = append(rows[r], rollupPart(&p))
		}
	}
}
