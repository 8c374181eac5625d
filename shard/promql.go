package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/query/devicescan"
	"github.com/sluice-iot/sluice/internal/query/promql/pushdown"
	"github.com/sluice-iot/sluice/internal/storage/scan"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// promQL serves rpc.StreamPromQL.
func (q *streamQuery) promQL(ctx context.Context) error {
	admit := func(ctx context.Context, ids []string) (func(), error) {
		if ids == nil {
			return q.admit(ctx, q.machine.DeviceCount())
		}
		return q.admit(ctx, len(ids))
	}
	shard := pushdown.Shard{
		Inventory: q.machine,
		Past:      q.machine,
		Source:    q.machine.ValidReadings(q.rows),
	}
	frames, err := q.host.promQL.Evaluate(ctx, shard, q.request, admit)
	for i := 0; i < len(frames) && err == nil; i++ {
		err = q.out.Write(frames[i])
		frames[i] = nil
	}
	return err
}

// withSource repeats a query device by device if a shard that had its devices before a resize cannot scan yet.
func withSource[T any](s *Shard, query func(scan.Source) (T, error)) (T, error) {
	result, err := query(s.machine.ValidReadings(s.rows))
	if errors.Is(err, rpc.ErrVersion) {
		return query(devicescan.Source(s.rows.Readings))
	}
	return result, err
}

// respondPromQL serves rpc.Series and rpc.Samples.
func (h *Host) respondPromQL(ctx context.Context, id telemetry.ShardID, method byte, body []byte) ([]byte, error) {
	s, ok := h.Shard(id)
	if !ok {
		return nil, &rpc.NotLeaderError{Shard: id}
	}
	in := wire.NewReader(body)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(in.Uint())*time.Millisecond)
	defer cancel()
	if in.Err() != nil {
		return nil, fmt.Errorf("decode PromQL request: %w", in.Err())
	}
	inTurn := func(respond func() ([]byte, error)) ([]byte, error) { // after the proof of leadership, which may have to wait
		select {
		case h.largeQueries <- struct{}{}:
			defer func() { <-h.largeQueries }()
			return respond()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if method == rpc.Samples {
		return read(ctx, s, func() ([]byte, error) { return inTurn(func() ([]byte, error) { return s.readSamples(ctx, in.Rest()) }) })
	}
	if err := s.Verify(); err != nil {
		return nil, err
	}
	return inTurn(func() ([]byte, error) { return s.listSeries(ctx, in.Rest()) })
}

func (s *Shard) listSeries(ctx context.Context, body []byte) ([]byte, error) {
	request, err := pushdown.DecodeListRequest(body)
	if err != nil {
		return nil, err
	}
	page, err := withSource(s, func(source scan.Source) (*pushdown.ListResponse, error) {
		return pushdown.List(ctx, pushdown.Shard{Inventory: s.machine, Past: s.machine, Source: source}, request)
	})
	if err != nil {
		return nil, err
	}
	return page.Append(nil), nil
}

func (s *Shard) readSamples(ctx context.Context, body []byte) ([]byte, error) {
	request, err := pushdown.DecodeSampleRequest(body)
	if err != nil {
		return nil, err
	}
	page, err := withSource(s, func(source scan.Source) ([][]pushdown.Sample, error) { return pushdown.Read(ctx, source, request) })
	return pushdown.AppendSamples(nil, page), err
}

// readMany serves rpc.Many. It takes no turn, because the shard that asks holds one.
func (s *Shard) readMany(ctx context.Context, body []byte) (out []byte, err error) {
	in := wire.NewReader(body)
	queries := make([]store.Query, in.Count(8))
	for i := range queries {
		if queries[i], err = rpc.DecodeQuery(in.Blob()); err != nil {
			return nil, err
		}
	}
	if in.Err() != nil {
		return nil, fmt.Errorf("decode queries: %w", in.Err())
	}
	lists, err := read(ctx, s, func() ([][]store.Point, error) { return s.rows.ReadingsOfMany(ctx, queries) })
	for _, points := range lists {
		for i := range points {
			points[i].Sensor = "" // it is that of the query
		}
		out = rpc.AppendPoints(out, points)
	}
	return out, err
}
