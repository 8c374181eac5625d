package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster reaches the leaders of shards.
type Cluster interface {
	// WithShards calls query with the number of shards, and fails if that number may have changed before query returned.
	WithShards(ctx context.Context, query func(shards uint32) error) error
	// OpenExport reaches Serve, and OpenAttributeNames reaches ServeNames.
	OpenExport(context.Context, telemetry.ShardID, []byte) (*stream.Reader, error)
	OpenAttributeNames(context.Context, telemetry.ShardID, []byte) (*stream.Reader, error)
}

const (
	defaultMemory = 256 << 20
	// opensAtOnce bounds the shards that select their devices at the same time.
	opensAtOnce = 4
)

// Reader merges the streams of all shards.
type Reader struct {
	Cluster Cluster // nil causes errors.ErrUnsupported
	Request         // Read advances Start
	Memory  int     // bytes for the scans of all shards, which run at once; 0 is 256 MiB
	// Slices, unless nil, receives the slices instead of the WriteFunc, with the rollups that the request selects.
	Slices func(*scan.Slice) error
}

// cursor is the next frame of a shard.
type cursor struct {
	frames *stream.Reader
	device string
	rest   *wire.Reader
}

type opener func(Cluster, context.Context, telemetry.ShardID, []byte) (*stream.Reader, error)

// open returns the streams of the shards that can have selected devices, also with an error. It waits for their first
// frames at the same time: a stream expires unless it is polled, and a Read needs a frame of each to make progress.
func (r *Reader) open(ctx context.Context, open opener) (all []*stream.Reader, err error) {
	if r.Cluster == nil {
		return nil, errors.ErrUnsupported
	}
	err = r.Cluster.WithShards(ctx, func(shards uint32) error {
		needed := make([]bool, shards)
		for _, id := range r.IDs {
			needed[telemetry.ShardOf(id, shards)] = true
		}
		r.Readings.Details, r.Readings.Memory = true, min(2*scan.DefaultMemory, cmp.Or(r.Memory, defaultMemory)/int(shards))
		body := r.encode()
		var mu sync.Mutex
		g, ctx := errgroup.WithContext(ctx)
		opening := make(chan struct{}, opensAtOnce)
		for id := range shards {
			if r.IDs != nil && !needed[id] {
				continue
			}
			opening <- struct{}{}
			g.Go(func() error {
				frames, err := open(r.Cluster, ctx, telemetry.ShardID(id), body)
				<-opening
				if err != nil {
					return err
				}
				mu.Lock()
				all = append(all, frames)
				mu.Unlock()
				return frames.Wait(ctx)
			})
		}
		return g.Wait()
	})
	return all, err
}

func closeAll(streams []*stream.Reader) {
	for _, s := range streams {
		s.Close()
	}
}

// Read passes the remaining rows to write. After an error of the cluster, another call continues.
func (r *Reader) Read(ctx context.Context, write WriteFunc) error {
	streams, err := r.open(ctx, Cluster.OpenExport)
	defer closeAll(streams)
	var queue []*cursor // descending by device
	for i := 0; i < len(streams) && err == nil; i++ {
		queue, err = enqueue(ctx, queue, &cursor{frames: streams[i]})
	}
	rows, work := newRowDecoder(&r.Request, write), background.Query()
	rows.slices = r.Slices
	for err == nil && len(queue) > 0 {
		c := queue[len(queue)-1]
		if err := rows.decode(c.device, c.rest); err != nil {
			return err
		}
		work.Yield()
		queue, err = enqueue(ctx, queue[:len(queue)-1], c)
	}
	return err
}

// enqueue moves a cursor to its next frame, and drops it after the last.
func enqueue(ctx context.Context, queue []*cursor, c *cursor) ([]*cursor, error) {
	frame, err := c.frames.Next(ctx)
	if errors.Is(err, io.EOF) {
		return queue, nil
	}
	if err != nil {
		return nil, err
	}
	c.rest = wire.NewReader(frame)
	c.device = c.rest.String()
	at, _ := slices.BinarySearchFunc(queue, c, func(a, b *cursor) int { return strings.Compare(b.device, a.device) })
	return slices.Insert(queue, at, c), nil
}

// EachAttributeName visits the attribute names of the selected devices, for several devices with equal names at once.
func (r *Reader) EachAttributeName(ctx context.Context, visit func(names []string, devices int)) error {
	streams, err := r.open(ctx, Cluster.OpenAttributeNames)
	defer closeAll(streams)
	if err != nil {
		return err
	}
	for rest := streams; len(rest) > 0; {
		frame, err := rest[0].Next(ctx)
		if errors.Is(err, io.EOF) {
			rest = rest[1:]
			continue
		}
		if err != nil {
			return err
		}
		in := wire.NewReader(frame)
		devices := int(in.Uint())
		var names []string
		for in.Len() > 0 && in.Err() == nil {
			names = append(names, in.String())
		}
		if in.Err() != nil {
			return fmt.Errorf("decode attribute names: %w", in.Err())
		}
		visit(names, devices)
	}
	return nil
}
