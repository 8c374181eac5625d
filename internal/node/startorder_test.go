package node

import (
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
)

// The host checks its load every second, also while the node opens its other parts. An error stops the start between the two.
func TestHostKnowsItsLoadDuringTheStart(t *testing.T) {
	const host = "10.0.0.1"
	cfg := defaultConfig()
	cfg.Node = NodeConfig{ID: "n0", Zone: "a", Data: t.TempDir()}
	cfg.Cluster.Listen = host + ":7400"
	cfg.Cluster.Gossip = host + ":7401"
	cfg.Cluster.Secret = "a secret of the test, long enough"
	cfg.MQTT.Listen = host + ":1883"
	cfg.HTTP.Listen = host + ":8080"
	cfg.defaults()
	cfg.Firmware.Bucket.Endpoint = "not a URL"
	network := simnet.New(rand.New(rand.NewPCG(1, 1)))
	var started *node
	sys := system{
		listen: func(addr string) (net.Listener, error) { return network.Listen(addr), nil },
		dial:   network.Dial(host),
		gossip: network.Memberlist(cfg.Cluster.Gossip, func(string, []byte) {}, network.Dial(host)),
		born:   func(n *node) { started = n },
	}

	err := runOnce(t.Context(), slog.New(slog.DiscardHandler), "test", cfg, sys, nil)
	if err == nil || !strings.Contains(err.Error(), "firmware.bucket") {
		t.Fatalf("start: got %v, want an error about firmware.bucket", err)
	}
	if got := started.host.Load(); got != background.Calm {
		t.Errorf("load: got %v, want %v", got, background.Calm)
	}
}
