package server_test

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/gate"
	"github.com/sluice-iot/sluice/internal/server"
)

// observedFeed calls during for each read.
type observedFeed struct {
	server.Feed
	during func()
}

func (f observedFeed) Read(context.Context, feed.Query) (feed.Page, error) {
	f.during()
	return feed.Page{}, nil
}

func TestWaitingReadOfTheFeedDoesNotDelayAResize(t *testing.T) {
	var requests gate.Gate
	empty := make(chan bool, 1)
	n := start(t, server.Config{}, func(b *server.Backend) {
		b.Pause, b.Feed = &requests, observedFeed{during: func() { empty <- requests.Empty() }}
	})
	if got := n.get("/api/v1/feed/consumers/billing/records?wait=50s"); got.status != 200 {
		t.Fatalf("%+v", got)
	}
	if !<-empty {
		t.Error("a resize would wait for the read")
	}
}
