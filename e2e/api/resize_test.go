package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
)

// countedPause reports when a request enters and leaves.
type countedPause struct {
	httpapi.Pause
	events chan string
}

func (p countedPause) Enter() bool {
	p.events <- "enter"
	return p.Pause.Enter()
}

func (p countedPause) Leave() {
	p.Pause.Leave()
	p.events <- "leave"
}

func TestWaitingReadOfTheFeedDoesNotDelayAResize(t *testing.T) {
	events := make(chan string, 8)
	n := start(t, httpapi.Config{}, func(api *simhost.API) { api.Server.Pause = countedPause{api.Server.Pause, events} })
	if r := n.do("PUT", "/api/v1/feed/consumers/billing", nil); r.status != 204 {
		t.Fatalf("%+v", r)
	}
	answer := make(chan reply, 1)
	go func() { answer <- n.get("/api/v1/feed/consumers/billing/records?wait=50s") }()
	for range 4 {
		<-events
	}
	n.cluster.InsertSeries("d", "s", time.Now().UnixMicro(), 1.0)
	if r := <-answer; !strings.Contains(r.body, `"d"`) {
		t.Errorf("the read ended before it left the pause: %+v", r)
	}
}
