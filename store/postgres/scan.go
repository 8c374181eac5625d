package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// A scan reads blocks of many devices, or of one device in a window of time. The statements have no ORDER BY, because the
// server would decompress and sort a whole range for it. A block that reaches the row limit is read again, smaller.
const (
	scanRowsMax      = 64 << 10
	scanRowsTarget   = scanRowsMax / 3
	scanDevicesFirst = 64
	scanDevicesMax   = 4096
	scanGrowthMax    = 8
)

// ScanPage returns the first page of a scan. Each page comes from a snapshot of its own, so that a slow consumer holds no
// connection. check receives the shard's watermarks in that snapshot, and may refuse them.
func (db *DB) ScanPage(shard telemetry.ShardID, r *scan.Request, deleted scan.Deletions, required *store.Required, check func(telemetry.Watermarks) error) scan.Page {
	s := &scanner{db: db, shard: shard, request: r, deleted: deleted, required: required, check: check, devices: scanDevicesFirst}
	s.period = gap{max(r.From, timeMin), min(r.To, timeMax)}
	s.from, s.origin = s.period.from, s.period.from
	return *s.page(0)
}

// scanner is the position of a scan in the database.
type scanner struct {
	db       *DB
	shard    telemetry.ShardID
	request  *scan.Request
	deleted  scan.Deletions
	required *store.Required
	check    func(telemetry.Watermarks) error
	period   gap

	aggregated time.Time // see aggregatedBefore

	devices int   // in the next block
	from    int64 // the start of its window
	origin  int64 // from, or a later time before which there are no readings
	width   int64 // of its window, from origin; 0 is the whole period
	block   scanBlock
	rows    *scan.Rows           // that receive the block
	at      telemetry.Watermarks // in its snapshot
}

func (s *scanner) page(device int) *scan.Page {
	start := s.from
	if start == s.period.from {
		start = store.HourOf(start)
	}
	return &scan.Page{First: device, Last: len(s.request.Devices) - 1, MinTime: start, Load: s.load}
}

func (s *scanner) load(ctx context.Context, rows *scan.Rows) error {
	began := time.Now()
	s.rows = rows
	if err := s.db.snapshot(ctx, s.read); err != nil {
		s.db.m.readErrors.Inc()
		return fmt.Errorf("read devices from %s: %w", s.request.Devices[rows.First], explain(err))
	}
	s.db.m.readSeconds.Observe(time.Since(began).Seconds())
	s.db.m.readPoints.Add(float64(s.block.count))
	s.block.addTo(rows)
	s.advance(rows)
	return s.check(s.at)
}

// read fills s.block.
func (s *scanner) read(ctx context.Context, c *conn, cluster string) error {
	for {
		if err := s.readBlock(ctx, c, cluster); err != nil || s.block.count < s.block.limit() {
			return err
		}
		if s.devices > 1 {
			s.devices = max(1, s.devices/scanGrowthMax)
		} else if err := s.narrow(ctx, c); err != nil {
			return err
		}
	}
}

// narrow shortens the window of a device. Its width then counts from the first reading, which can be centuries after
// the start of the period.
func (s *scanner) narrow(ctx context.Context, c *conn) error {
	var p parameters
	sql := fmt.Sprintf(`select least((select min(time) from telemetry where %[1]s), (select min(time) from telemetry_marked where %[1]s),
		(select min(time) from telemetry_rollups where %[1]s), (select min(time) from telemetry_marked_rollups where %[1]s))`, s.block.where(&p, s.block.window))
	var first *time.Time
	if err := c.QueryRow(ctx, sql, p...).Scan(&first); err != nil {
		return fmt.Errorf("find the first reading: %w", err)
	}
	if s.origin == s.from && first != nil {
		s.origin = first.UnixMicro()
	} else if s.width == 1 { // the rows are aggregates from before that reading, or have a single time
		s.origin = s.from
	}
	s.width = max(1, min(store.RollupStep, (s.block.window.to-s.origin)/scanGrowthMax))
	return nil
}

// window ends at a whole hour if it can, so that a rollup and the readings that it replaces are in one snapshot.
func (s *scanner) window() gap {
	if s.width == 0 || s.width >= s.period.to-s.origin {
		return gap{s.from, s.period.to}
	}
	if hour := store.HourOf(s.origin + s.width); hour > s.origin {
		return gap{s.from, hour}
	}
	return gap{s.from, s.origin + s.width}
}

// advance moves behind the block, and sizes the next one by its density.
func (s *scanner) advance(rows *scan.Rows) {
	factor := min(scanGrowthMax, scanRowsTarget/float64(max(1, s.block.count)))
	if end := s.block.window.to; end < s.period.to {
		s.from, s.origin = end, end
		s.width = max(1, int64(float64(s.width)*factor))
		rows.Next = s.page(rows.First)
		return
	}
	next := rows.First + s.devices
	if s.width == 0 {
		s.devices = min(scanDevicesMax, max(1, int(float64(s.devices)*factor)))
	}
	s.from, s.origin = s.period.from, s.period.from
	s.width = 0
	if next <= rows.Last {
		rows.Next = s.page(next)
	}
}
