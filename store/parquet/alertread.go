package parquet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// alertIndexes has the frames of the files that queries have seen, so that the next one opens only the files it needs.
type alertIndexes struct {
	mu     sync.Mutex
	shards map[telemetry.ShardID]map[store.Segment][]alertFrame // the inner maps are immutable
}

func (x *alertIndexes) of(shard telemetry.ShardID) map[store.Segment][]alertFrame {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.shards[shard]
}

func (x *alertIndexes) set(shard telemetry.ShardID, frames map[store.Segment][]alertFrame) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.shards == nil {
		x.shards = map[telemetry.ShardID]map[store.Segment][]alertFrame{}
	}
	x.shards[shard] = frames
}

// Alerts returns the closed alerts in a shard's files, which must be complete up to an index of the log.
func (s *Store) Alerts(ctx context.Context, shard telemetry.ShardID, upTo uint64, q alertquery.Query, current alertquery.Attribute) ([]telemetry.Anomaly, error) {
	r := alertReader{store: s, decoder: s.decoder(), current: current}
	defer s.decoders.Put(r.decoder)
	_, err := s.reading(ctx, shard, upTo, "alerts", anyObject, func(list []store.Segment) (err error) {
		r.page = alertquery.NewPage(q)
		old, known := s.alertIndexes.of(shard), make(map[store.Segment][]alertFrame, len(list))
		for _, seg := range slices.Backward(list) {
			if o := objectOf(&seg); o != nil && (o.Alerts == alertquery.EmptySpan() || !r.page.Needs(o.Alerts)) {
				continue
			}
			frames, ok := old[seg]
			if err == nil && !seg.Expired && (!ok || slices.ContainsFunc(frames, r.needs)) {
				var read []alertFrame
				if read, err = r.readFile(ctx, &seg, frames); err == nil {
					frames, ok = read, true
				}
			}
			if ok {
				known[seg] = frames
			}
		}
		s.alertIndexes.set(shard, known) // also after a timeout, so that the next query gets further
		return err
	})
	if err != nil {
		return nil, err
	}
	return r.page.Alerts(), nil
}

type alertReader struct {
	store   *Store
	decoder *decoder
	page    *alertquery.Page
	current alertquery.Attribute
}

func (r *alertReader) needs(frame alertFrame) bool { return r.page.Needs(frame.Span) }

// needle is a text that every matching alert contains.
func (r *alertReader) needle() []byte {
	q := &r.page.Query
	if len(q.IDs) == 1 {
		return []byte(q.IDs[0])
	}
	return []byte(cmp.Or(q.Device, q.Rule, q.Sensor))
}

// readFile offers the alerts of a file, latest first, and returns its frames. It finds them if frames is nil.
func (r *alertReader) readFile(ctx context.Context, seg *store.Segment, frames []alertFrame) ([]alertFrame, error) {
	f, err := r.store.file(ctx, seg)
	if err != nil {
		return nil, err
	}
	defer f.release()
	if f.meta.Digest != seg.Digest || f.meta.Bytes != seg.Bytes {
		return nil, fmt.Errorf("segment %v was rewritten: %w", seg.Range(), ErrNotFound)
	}
	if frames == nil {
		if frames, err = r.decoder.alertFrames(ctx, f); err != nil {
			return nil, r.store.damage(ctx, seg, err)
		}
	}
	pace := background.Query()
	for _, frame := range slices.Backward(frames) {
		if !r.needs(frame) {
			continue
		}
		list, err := r.decoder.alerts(f, &frame, r.needle())
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, r.store.damage(ctx, seg, err)
		}
		for i := range slices.Backward(list) {
			r.page.Offer(&list[i], r.current)
		}
		pace.Yield()
	}
	return frames, ctx.Err()
}
