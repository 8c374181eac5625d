package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// LimitMax bounds the records of a page.
const LimitMax = tail.LimitMax

// The pauses of a read that waits for records.
const (
	pollMin = 20 * time.Millisecond
	pollMax = 250 * time.Millisecond
)

// Query asks for the next records of a consumer.
type Query struct {
	Consumer string
	Cursor   Cursor
	// Shards restricts the read; nil reads all. After a resize, a shard continues only when the others have been read up to
	// the resize, according to Cursor or else to their committed positions.
	Shards []telemetry.ShardID
	Limit  int           // 0 is LimitMax
	Wait   time.Duration // for the first record
	// Interrupt ends the wait when it is closed. It may be nil.
	Interrupt <-chan struct{}
}

// Page is the result of a read.
type Page struct {
	Records []store.Record
	// Cursor is the position after Records. It can advance without records, and should then be committed too.
	Cursor  Cursor
	Moved   bool // Cursor differs from that of the query, or from the committed position
	Crossed bool // a shard has passed a resize
	More    bool // the end of the feed is not reached; the next records may still have to wait for a flush or for other shards
}

// Read returns the next records. A read that is waiting when ctx ends or a shard becomes unavailable returns an empty page.
func (s *Service) Read(ctx context.Context, q Query) (Page, error) {
	c, err := s.begin(q.Consumer)
	if err != nil {
		return Page{}, err
	}
	for _, id := range q.Shards {
		if uint32(id) >= c.Groups {
			return Page{}, fmt.Errorf("invalid shard %d: the feed has shards 0 to %d: %w", id, c.Groups-1, device.ErrInvalid)
		}
	}
	q.Limit = min(cmp.Or(max(q.Limit, 0), LimitMax), LimitMax)
	r := reading{Service: s, query: q, page: Page{Cursor: Cursor{positions: map[telemetry.ShardID]feed.Position{}, first: q.Cursor.first}}}
	maps.Copy(r.page.Cursor.positions, q.Cursor.positions)
	deadline := time.Now().Add(q.Wait)
	for pause := time.Duration(0); ; r.polling = true {
		err := r.round(ctx)
		switch {
		case err != nil && len(r.page.Records) == 0 && (!r.polling || permanent(err)):
			return Page{}, err
		case err != nil: // the next read reports it
			r.page.More = true
		case len(r.page.Records) > 0:
		case r.ready:
			continue
		case time.Until(deadline) > 0:
			pause = retry.Next(pause, pollMin, pollMax)
			select {
			case <-time.After(min(pause, time.Until(deadline))):
				continue
			case <-q.Interrupt:
			case <-ctx.Done():
			}
		}
		s.metrics.records.Add(float64(len(r.page.Records)))
		return r.page, nil
	}
}

func permanent(err error) bool {
	return errors.Is(err, ErrDropped) || errors.Is(err, ErrForked) || errors.Is(err, ErrStale) || errors.Is(err, device.ErrNotFound)
}

// reading is one call of Read.
type reading struct {
	*Service
	query   Query
	page    Page
	polling bool // the leaders have proved themselves in the first round
	ready   bool // another round can continue at once
}

// round reads the shards in turn until the page is full. One that is unavailable does not hold up the others.
func (r *reading) round(ctx context.Context) (failed error) {
	c, cursor := r.cfg.Cluster(), &r.page.Cursor
	ids := r.query.Shards
	if ids == nil {
		ids = c.all()
	}
	first := max(0, slices.Index(ids, cursor.first))
	r.page.More, r.ready = false, false
	held := false
	for i := range ids {
		id := ids[(first+i)%len(ids)]
		a, err := r.readShard(ctx, c, id)
		if permanent(err) {
			cursor.first = id
			return err
		}
		if err != nil {
			failed = cmp.Or(failed, err)
			continue
		}
		r.page.Records = append(r.page.Records, a.Records...)
		r.page.More = r.page.More || a.More || a.Waiting || a.AtSwitch
		r.ready = r.ready || a.Moved && (a.More || held) // a move may release the shard that is held
		held = held || a.AtSwitch
		if len(r.page.Records) == r.query.Limit {
			if cursor.first = ids[(first+i+1)%len(ids)]; a.Cached {
				cursor.first = id
			}
			r.page.More = r.page.More || i < len(ids)-1
			break
		}
	}
	return failed
}

// readShard reads one shard and advances the cursor.
func (r *reading) readShard(ctx context.Context, c Cluster, id telemetry.ShardID) (tail.Response, error) {
	positions := r.page.Cursor.positions
	q := tail.Request{Op: tail.OpRead, Consumer: r.query.Consumer, Position: positions[id], Limit: r.query.Limit - len(r.page.Records), Peek: r.polling}
	a, err := r.ask(ctx, c, id, q)
	if err == nil && a.AtSwitch {
		if q.Cross, err = r.othersReached(ctx, id, a.Switches); q.Cross {
			q.Position = a.Position
			r.page.Crossed = true
			a, err = r.ask(ctx, c, id, q)
		}
	}
	if err == nil && a.Moved {
		positions[id], r.page.Moved = a.Position, true
	}
	return a, err
}

// othersReached reports whether the other shards have been read up to a resize, which is identified by the number of later
// ones. Until then, they may have earlier records of a device that has moved.
func (r *reading) othersReached(ctx context.Context, self telemetry.ShardID, later int) (bool, error) {
	c := r.cfg.Cluster()
	for _, id := range c.all() {
		if id == self {
			continue
		}
		a, err := r.ask(ctx, c, id, tail.Request{Op: tail.OpLocate, Consumer: r.query.Consumer, Position: r.page.Cursor.positions[id]})
		if err != nil || a.Switches > later {
			return false, err
		}
	}
	return true, nil
}
