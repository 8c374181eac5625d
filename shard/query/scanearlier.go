package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// earlierScan reads the rows that one shard stored for some devices before a resize. Each of its slices is a page.
type earlierScan struct {
	scan      *shardScan
	shard     telemetry.ShardID
	positions []int
	frames    *stream.Reader // nil before the first page
	next      scan.Slice
}

func (s *shardScan) earlierPages() (pages []scan.Page, release func()) {
	var all []*earlierScan
	for _, id := range slices.Sorted(maps.Keys(s.moved)) {
		e := &earlierScan{scan: s, shard: id, positions: s.moved[id]}
		all = append(all, e)
		pages = append(pages, scan.Page{First: e.positions[0], Last: e.positions[len(e.positions)-1], MinTime: math.MinInt64, Load: e.open})
	}
	return pages, func() {
		for _, e := range all {
			if e.frames != nil {
				e.frames.Close()
			}
		}
	}
}

func (e *earlierScan) open(ctx context.Context, rows *scan.Rows) (err error) {
	skipped, _ := slices.BinarySearch(e.positions, rows.First)
	e.positions = e.positions[skipped:]
	if e.frames, err = e.scan.Others.Scan(ctx, e.shard, e.encodeRequest()); err != nil {
		return errEarlier(e.shard, err)
	}
	return e.readAhead(ctx, rows)
}

func (e *earlierScan) load(ctx context.Context, rows *scan.Rows) error {
	rows.AddSlice(rows.First, &e.next)
	if err := e.readAhead(ctx, rows); err != nil {
		return fmt.Errorf("%w: %w", err, scan.ErrStale) // the stream expires while the scan is busy with other devices
	}
	return nil
}

func (e *earlierScan) readAhead(ctx context.Context, rows *scan.Rows) error {
	frame, err := e.frames.Next(ctx)
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return errEarlier(e.shard, err)
	}
	in := wire.NewReader(frame)
	if e.next.Read(in, e.scan.request); in.Err() != nil || uint(e.next.Device) >= uint(len(e.positions)) {
		return errEarlier(e.shard, wire.ErrShort)
	}
	device := e.positions[e.next.Device]
	rows.Next = &scan.Page{First: device, Last: device, MinTime: e.next.Start(), Load: e.load}
	return nil
}

// encodeRequest includes the deletions, because the current shard of a device has them first.
func (e *earlierScan) encodeRequest() []byte {
	options := *e.scan.request
	options.Memory = cmp.Or(options.Memory, scan.DefaultMemory) / len(e.scan.moved)
	b := wire.AppendUint(options.AppendOptions(nil), uint64(len(e.positions)))
	for _, position := range e.positions {
		d := cmp.Or(e.scan.deleted[position], &scan.Deletion{})
		b = wire.AppendInt(wire.AppendString(b, options.Devices[position]), d.Since)
		b = wire.AppendUint(b, uint64(len(d.Ranges)))
		for i := range d.Ranges {
			b = tombstones.Append(b, &d.Ranges[i])
		}
	}
	return b
}

// ServeScan writes the slices that another shard requests for devices that have moved there.
func (r *Reader) ServeScan(ctx context.Context, body []byte, write func(frame []byte) error) error {
	in, request, deleted := wire.NewReader(body), new(scan.Request), scan.Deletions{}
	request.ReadOptions(in)
	for i := range in.Count(3) {
		request.Devices = append(request.Devices, in.String())
		d := scan.Deletion{Since: in.Int()}
		for range in.Count(1) {
			d.Ranges = append(d.Ranges, tombstones.Read(in))
		}
		if d.Since != 0 || len(d.Ranges) > 0 {
			deleted[i] = new(d)
		}
	}
	if in.Err() != nil {
		return fmt.Errorf("decode scan request: %w", in.Err())
	}
	s := r.newScan(request)
	for i, d := range deleted {
		if own := s.deleted[i]; own != nil {
			d.Since, d.Ranges = max(d.Since, own.Since), append(d.Ranges, own.Ranges...)
		}
		s.deleted[i] = d
	}
	var frame []byte
	return s.run(ctx, func(slice *scan.Slice) error {
		frame = slice.Append(frame[:0])
		return write(frame)
	})
}
