package server_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
)

// countedWatches records how many watches run at once.
type countedWatches struct {
	server.Messages
	running, most atomic.Int32
}

func (c *countedWatches) WatchMessages(context.Context, server.MessageQuery) (v1.MessageList, []byte, error) {
	now := c.running.Add(1)
	defer c.running.Add(-1)
	if now > c.most.Load() {
		c.most.Store(now)
	}
	time.Sleep(10 * time.Millisecond) // lets other requests arrive
	return v1.MessageList{}, nil, nil
}

func TestWatchesWithRetainedMessagesCountAsQueries(t *testing.T) {
	watches := &countedWatches{}
	n := start(t, server.Config{ReadsMax: 2}, func(b *server.Backend) { b.Messages = watches })
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() { n.get("/api/v1/messages?filter=%23&retained=true") })
	}
	all.Wait()
	if most := watches.most.Load(); most < 1 || most > 2 {
		t.Errorf("%d watches ran at once, want 1 or 2", most)
	}
}
