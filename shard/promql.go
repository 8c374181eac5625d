package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/rpc"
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
		Inventory: q.viewer,
		Past:      q.viewer,
		Source:    q.machine.ValidReadings(q.viewer.Limit(q.rows)),
	}
	frames, err := q.host.promQL.Evaluate(ctx, shard, q.request, admit)
	for i := 0; i < len(frames) && err == nil; i++ {
		err = q.out.Write(frames[i])
		frames[i] = nil
	}
	return err
}

// respondPromQL serves rpc.Series and rpc.Samples.
func (h *Host) respondPromQL(ctx context.Context, id telemetry.ShardID, method byte, body []byte, viewer []string) ([]byte, error) {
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
		return read(ctx, s, func() ([]byte, error) {
			return inTurn(func() ([]byte, error) { return s.readSamples(ctx, in.Rest(), s.machine.For(viewer)) })
		})
	}
	if err := s.Verify(); err != nil {
		return nil, err
	}
	return inTurn(func() ([]byte, error) { return s.listSeries(ctx, in.Rest(), s.machine.For(viewer)) })
}

func (s *Shard) listSeries(ctx context.Context, body []byte, viewer machine.Viewer) ([]byte, error) {
	request, err := pushdown.DecodeListRequest(body)
	if err != nil {
		return nil, err
	}
	source := s.machine.ValidReadings(viewer.Limit(s.rows))
	page, err := pushdown.List(ctx, pushdown.Shard{Inventory: viewer, Past: viewer, Source: source}, request)
	if err != nil {
		return nil, err
	}
	return page.Append(nil), nil
}

func (s *Shard) readSamples(ctx context.Context, body []byte, viewer machine.Viewer) ([]byte, error) {
	request, err := pushdown.DecodeSampleRequest(body)
	if err != nil {
		return nil, err
	}
	page, err := pushdown.Read(ctx, s.machine.ValidReadings(viewer.Limit(s.rows)), request)
	return pushdown.AppendSamples(nil, page), err
}
