package gossip_test

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/gossip"
)

func TestCausesOfSeedsThatCannotBeReached(t *testing.T) {
	node := open(t, self(0), "127.0.0.1:0")
	stranger := self(3)
	stranger.ClusterID = "C2"
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = mute.Close() })
	go func() {
		for {
			c, err := mute.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(c, make([]byte, 1))
			_ = c.Close()
		}
	}()
	for name, c := range map[string]struct {
		self              gossip.Member
		secret, seed, why string
	}{
		"secret":        {self(1), "another one of sixteen bytes", node.Addr().String(), "it has a different cluster.secret"},
		"cluster":       {stranger, string(secret), node.Addr().String(), "node n0 belongs to cluster C1, this one to C2: correct the seeds"},
		"program":       {self(1), string(secret), web.Listener.Addr().String(), "another service is listening there"},
		"mute program":  {self(1), string(secret), mute.Addr().String(), "the service there does not speak gossip"},
		"nobody":        {self(1), string(secret), freeAddr(t), "nothing is listening there"},
		"name":          {self(1), string(secret), "nowhere.invalid:7401", "its name does not resolve on this machine"},
		"other machine": {self(1), string(secret), "192.0.2.1:7401", "this node advertises 127.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, err := gossip.New(slog.New(slog.DiscardHandler), nil, gossip.Config{Bind: "127.0.0.1:0", Seeds: []string{c.seed}, Secret: []byte(c.secret), Self: c.self})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = g.Close() }()
			eventually(t, c.why, func() bool {
				return strings.HasPrefix(g.Trouble(), c.seed+": ") && strings.Contains(g.Trouble(), c.why)
			})
		})
	}
}
