package patterns

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mochi "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"
)

// fault mishandles the second message.
type fault struct {
	mochi.HookBase
	server *mochi.Server
	apply  func(*mochi.Server, *packets.Packet)
	seen   atomic.Int64
}

func (*fault) Provides(b byte) bool {
	return b == mochi.OnPublish || b == mochi.OnConnectAuthenticate || b == mochi.OnACLCheck
}

func (*fault) OnConnectAuthenticate(*mochi.Client, packets.Packet) bool { return true }

func (*fault) OnACLCheck(*mochi.Client, string, bool) bool { return true }

func (f *fault) OnPublish(_ *mochi.Client, p packets.Packet) (packets.Packet, error) {
	if f.seen.Add(1) == 2 && f.apply != nil {
		f.apply(f.server, &p)
	}
	return p, nil
}

func runAgainst(t *testing.T, cfg Config, apply func(*mochi.Server, *packets.Packet)) (Result, error) {
	s := mochi.New(&mochi.Options{Logger: slog.New(slog.DiscardHandler), InlineClient: true})
	l := listeners.NewTCP(listeners.Config{ID: "tcp", Address: "127.0.0.1:0"})
	err := errors.Join(s.AddHook(&fault{server: s, apply: apply}, nil), s.AddListener(l), s.Serve())
	if err != nil {
		return Result{}, err
	}
	t.Cleanup(func() { s.Close() })
	cfg.Addrs = []string{l.Address()}
	cfg.Prefix = "test"
	cfg.Window = 4
	cfg.Duration = 10 * time.Millisecond
	cfg.Around = func(measure func()) error {
		for atomic.LoadInt64(&s.Info.MessagesReceived) < 2 {
			time.Sleep(time.Millisecond)
		}
		measure()
		return nil
	}
	return Run(t.Context(), cfg)
}

func TestOnlyCorrectDeliveriesPass(t *testing.T) {
	faults := map[string]func(*mochi.Server, *packets.Packet){
		"":           nil,
		"missing":    func(_ *mochi.Server, p *packets.Packet) { p.TopicName = "elsewhere" },
		"altered":    func(_ *mochi.Server, p *packets.Packet) { p.Payload[payloadBytes-1]++ },
		"duplicated": func(s *mochi.Server, p *packets.Packet) { s.Publish(p.TopicName, p.Payload, false, 1) },
	}
	var runs sync.WaitGroup
	for _, base := range []Config{
		{Pattern: Pattern{Kind: PointToPoint, Publishers: 3, Subscribers: 3, Durable: true}},
		{Pattern: Pattern{Kind: FanOut, Publishers: 1, Subscribers: 3}},
		{Pattern: Pattern{Kind: FanIn, Publishers: 4, Subscribers: 2}},
		{Pattern: Pattern{Kind: FanIn, Publishers: 4, Subscribers: 2}, Partitioned: true},
	} {
		for want, apply := range faults {
			cfg := base
			cfg.Timeout = time.Minute
			if want == "missing" {
				cfg.Timeout = 500 * time.Millisecond
			}
			runs.Go(func() {
				res, err := runAgainst(t, cfg, apply)
				if want == "" && (err != nil || res.Acked == 0) || !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("%+v: got %+v and error %v, want error %q", cfg.Pattern, res, err, want)
				}
			})
		}
	}
	runs.Wait()
}
