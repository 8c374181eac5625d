package api_test

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/internal/control/consumers"
	"github.com/sluice-iot/sluice/internal/lib/gate"
)

// observedFeed calls during for each read.
type observedFeed struct {
	api.Feed
	during func()
}

func (f observedFeed) Read(context.Context, consumers.Query) (consumers.Page, error) {
	f.during()
	return consumers.Page{}, nil
}

func TestWaitingReadOfTheFeedDoesNotDelayAResize(t *testing.T) {
	var requests gate.Gate
	empty := make(chan bool, 1)
	n := start(t, api.Config{}, func(b *api.Backend) {
		b.Pause, b.Feed = &requests, observedFeed{during: func() { empty <- requests.Empty() }}
	})
	if got := n.get("/api/v1/feed/consumers/billing/records?wait=50s"); got.status != 200 {
		t.Fatalf("%+v", got)
	}
	if !<-empty {
		t.Error("a resize would wait for the read")
	}
}
