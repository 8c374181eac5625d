package coordinator

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
)

// stalledPeer is a cluster whose other node answers nothing until a certain time.
type stalledPeer struct {
	until time.Time
}

func (stalledPeer) State() *meta.State { return nil }

func (stalledPeer) Self() string { return "n0.0000beef" }

func (stalledPeer) Peers() []string { return []string{"n1.0000beef"} }

func (stalledPeer) Handle(mux.Kind, mux.Handler) {}

func (p stalledPeer) Call(ctx context.Context, _ string, _ mux.Kind, _ uint32, _ []byte) ([]byte, error) {
	select {
	case <-time.After(time.Until(p.until)):
		return []byte(`{"in_force":{"tokens":2}}`), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestSettingsChangeWaitsForAStalledNode(t *testing.T) {
	for _, c := range []struct {
		stalled, connected, wait time.Duration
		fails                    bool
	}{
		{stalled: 3 * time.Second, connected: time.Hour, wait: 3 * time.Second},
		{stalled: time.Hour, connected: 2 * time.Second, wait: 2 * time.Second},
		{stalled: time.Hour, connected: time.Hour, wait: inForceMax, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			peer := stalledPeer{until: began.Add(c.stalled)}
			b := &Coordinator{
				Peer: peer.Self(), Meta: peer, Nodes: noderpc.New(slog.New(slog.DiscardHandler), peer),
				Connected: func(string) bool { return time.Since(began) < c.connected },
			}
			ctx, cancel := context.WithTimeout(t.Context(), inForceMax)
			defer cancel()
			err := b.awaitVersion(ctx, "tokens", 2)
			if took := time.Since(began); took.Round(time.Second) != c.wait || (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), "n1") {
				t.Errorf("%+v: %v after %v", c, err, took)
			}
		})
	}
}
