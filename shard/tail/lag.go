package tail

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// head describes the first flush that has unread rows. It is remembered, because a stopped consumer would otherwise cost a
// pass over a file for each measurement.
type head struct {
	at     feed.Position // of the consumer
	to     uint64        // end of the flush
	rows   uint64        // unread
	oldest int64
}

func (r *Reader) lags(ctx context.Context, f *machine.Feed, only string) (a Response, err error) {
	r.mu.Lock()
	maps.DeleteFunc(r.heads, func(name string, h head) bool { return f.Consumers[name] != h.at })
	r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(f.Consumers)) {
		if only != "" && name != only {
			continue
		}
		at := f.Consumers[name]
		lag := Lag{Consumer: name, Index: at.Index}
		u := r.machine.Unflushed()
		blocks := u.Blocks
		if at.Index < u.Durable {
			if blocks = r.machine.Blocks(at.Index, u.Last); r.machine.Progress().Kept > at.Index {
				blocks, err = u.Blocks, r.storedLag(ctx, f, at, &u.Progress, &lag)
			}
		}
		if err == nil {
			err = r.pendingLag(blocks, at, &lag)
		}
		if err != nil {
			return a, err
		}
		a.Lags = append(a.Lags, lag)
	}
	return a, nil
}

// pendingLag adds the unread rows of some blocks.
func (r *Reader) pendingLag(blocks machine.Blocks, at feed.Position, lag *Lag) error {
	var b block.Block
	for p := range blocks.All() {
		if p.Index() <= at.Index {
			continue
		}
		if lag.Oldest != 0 {
			lag.Records += uint64(p.AllRows())
			continue
		}
		err := r.machine.Readings(p, &b, func(e *block.Entry, rd *block.Reading, _ readings.Mark) {
			point := store.Point{Time: e.Time, Received: e.Received, Sensor: b.Sensors[rd.Sensor], Value: rd.Value.Float64()}
			if x := (row{store.Record{Device: b.Devices[e.Device], Point: point}, p.Index()}); at.Before(x.position(0)) {
				if lag.Records++; lag.Oldest == 0 || e.Received < lag.Oldest {
					lag.Oldest = e.Received
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// storedLag adds the unread rows that the store has.
func (r *Reader) storedLag(ctx context.Context, f *machine.Feed, at feed.Position, p *machine.Progress, lag *Lag) error {
	r.mu.Lock()
	h, ok := r.heads[lag.Consumer]
	r.mu.Unlock()
	if ok && h.at == at { // retention may have dropped it since
		stored, err := r.store.CountFeed(ctx, r.shard, h.to-1, h.to)
		if err != nil {
			return err
		}
		ok = stored >= h.rows
	}
	if !ok || h.at != at {
		err := r.cache.exclusively(ctx, func() (err error) {
			h, lag.Dropped, err = r.findHead(ctx, f, at, p)
			return err
		})
		if err != nil {
			return err
		}
		r.mu.Lock()
		if delete(r.heads, lag.Consumer); h.rows > 0 && !lag.Dropped {
			r.heads[lag.Consumer] = h
		}
		r.mu.Unlock()
	}
	lag.Records, lag.Oldest = h.rows, h.oldest
	if h.to >= p.Durable {
		return nil
	}
	rest, err := r.store.CountFeed(ctx, r.shard, h.to, p.Durable)
	lag.Records += rest
	return err
}

func (r *Reader) findHead(ctx context.Context, f *machine.Feed, at feed.Position, p *machine.Progress) (h head, dropped bool, err error) {
	h = head{at: at, to: at.Index}
	for h.rows == 0 && h.to < p.Durable {
		c, err := r.fromStore(ctx, f, at, p, 0)
		var gone *store.DroppedError
		switch {
		case errors.As(err, &gone):
			dropped, h.to = true, gone.To
		case err != nil:
			return h, false, err
		default:
			if h.to, h.rows = c.to.Index, uint64(len(c.rows)); h.rows > 0 {
				h.oldest = c.rows[0].Received
			}
		}
		at = at.At(h.to)
	}
	return h, dropped, nil
}
