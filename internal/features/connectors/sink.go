package connectors

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store"
)

const (
	pageRecordsMax = 5000
	// commitInterval spaces the commits of a sink that keeps up. Each costs a log entry per shard.
	commitInterval = 100 * time.Millisecond
)

// Feed is the stream of accepted readings. It is implemented by *consumers.Service.
type Feed interface {
	Create(ctx context.Context, consumer string, from feed.Start) error
	Delete(ctx context.Context, consumer string) error
	Read(context.Context, feed.Query) (feed.Page, error)
	Commit(ctx context.Context, consumer string, cursor feed.Cursor) error
	Consumer(ctx context.Context, name string) (feed.Consumer, error)
}

// consumer is the name of a sink's position in the feed.
func (d *definition) consumer() string { return feed.SinkPrefix + d.stateName() }

// message is a reading as a sink sends it.
type message struct {
	id, device string
	value      []byte
}

// writer is a session with the system that a sink writes to.
type writer interface {
	// write returns nil only if all messages are acknowledged. It never stores a message unless the earlier ones of
	// its device are stored. After an error, the writer can only be closed.
	write(context.Context, []message) error
	// check fails if the system is unreachable.
	check(context.Context) error
	close()
}

// runSink runs one session. It returns only with an error.
func (w *worker) runSink(ctx context.Context) error {
	open := openKafkaWriter
	if w.def.Type == v1.ConnectorNATS {
		open = openNATSWriter
	}
	out, err := open(ctx, w)
	if err != nil {
		return err
	}
	defer out.close()
	// Every read starts at the committed position, so that a seek by an operator takes effect.
	query := feed.Query{Consumer: w.def.consumer(), Limit: pageRecordsMax}
	for checked := time.Now(); ; query.Wait = checkInterval {
		page, err := w.readFeed(ctx, query)
		if err != nil {
			return err
		}
		if len(page.Records) > 0 {
			err, checked = deliver(ctx, out, page.Records), time.Now()
		} else if time.Since(checked) >= checkInterval {
			err, checked = out.check(ctx), time.Now()
		}
		if err != nil {
			return err
		}
		if err := w.commitFeed(ctx, page); err != nil {
			return err
		}
		w.advance(progress{records: int64(len(page.Records))})
		if !page.More {
			w.setLag(0)
		}
		if (!page.More || !page.Moved) && !retry.Wait(ctx, commitInterval) {
			return ctx.Err()
		}
	}
}

func (w *worker) readFeed(ctx context.Context, q feed.Query) (feed.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	page, err := w.deps.Feed.Read(ctx, q)
	switch {
	case errors.Is(err, v1.ErrNotFound): // creating it here would hide the gap
		return page, fmt.Errorf("read the feed: %w: set the sink again to create its consumer", err)
	case err != nil:
		return page, fmt.Errorf("read the feed: %w", err)
	}
	return page, nil
}

// commitFeed also runs while the worker stops, so that its successor does not repeat a delivered page.
func (w *worker) commitFeed(ctx context.Context, page feed.Page) error {
	if !page.Moved {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout/2)
	defer cancel()
	if err := w.deps.Feed.Commit(ctx, w.def.consumer(), page.Cursor); err != nil {
		return fmt.Errorf("commit the position in the feed: %w", err)
	}
	return nil
}

func deliver(ctx context.Context, out writer, records []store.Record) error {
	messages := make([]message, len(records))
	for i := range records {
		r := &records[i]
		messages[i] = message{id: r.ID(), device: r.Device, value: feed.AppendRecord(make([]byte, 0, 256), r)}
	}
	return out.write(ctx, messages)
}

// watchLag measures a sink's lag until ctx ends, also while the sink is failing.
func (w *worker) watchLag(ctx context.Context) {
	for {
		ask, cancel := context.WithTimeout(ctx, requestTimeout)
		if c, err := w.deps.Feed.Consumer(ask, w.def.consumer()); err != nil {
			w.setLag(-1)
		} else {
			w.setLag(int64(c.Records))
		}
		cancel()
		if !retry.Wait(ctx, checkInterval) {
			return
		}
	}
}
