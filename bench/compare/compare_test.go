package compare

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/bench"
)

// gate lets one user in, and can spoil every hundredth message.
type gate struct {
	mqtt.HookBase
	spoil bool
	seen  atomic.Int64
}

func (*gate) Provides(b byte) bool {
	return slices.Contains([]byte{mqtt.OnConnectAuthenticate, mqtt.OnACLCheck, mqtt.OnPublish}, b)
}

func (*gate) OnConnectAuthenticate(_ *mqtt.Client, p packets.Packet) bool {
	return string(p.Connect.Username) == "ada" && string(p.Connect.Password) == "se cret"
}

func (*gate) OnACLCheck(*mqtt.Client, string, bool) bool { return true }

func (g *gate) OnPublish(_ *mqtt.Client, p packets.Packet) (packets.Packet, error) {
	if n := g.seen.Add(1); g.spoil && n%100 == 0 {
		p.Payload = fmt.Append(nil, n)
	}
	return p, nil
}

func startBroker(t *testing.T, g *gate) string {
	t.Helper()
	s := mqtt.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	l := listeners.NewTCP(listeners.Config{ID: "tcp", Address: "127.0.0.1:0"})
	for _, err := range []error{s.AddHook(g, nil), s.AddListener(l), s.Serve()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { s.Close() })
	return l.Address()
}

func config(targets ...string) Config {
	return Config{Loads: []string{"500"}, Duration: time.Second, Rounds: 1, Targets: targets, Setup: bench.Setup{Shards: 1, Progress: io.Discard}}
}

func TestTargetThatSpoilsMessagesFailsAndTheOtherPasses(t *testing.T) {
	t.Parallel()
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("se cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := config("good="+startBroker(t, &gate{}), "bad="+startBroker(t, &gate{spoil: true}))
	if _, err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "--username") {
		t.Errorf("without a login: got %v, want the flag named", err)
	}
	cfg.Username, cfg.PasswordFile = map[string]string{"good": "ada", "bad": "ada"}, map[string]string{"good": password, "bad": password}
	cfg.PIDs = map[string]string{"good": strconv.Itoa(os.Getpid())}
	res, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if c := res.Report().Checks; len(c) != 2 || !c[0].Passed || c[1].Passed || !strings.Contains(c[1].Detail, "10 missing") {
		t.Fatalf("got %+v, want good to pass and bad to miss 10", c)
	}
	good, bad := res.Systems[0].Loads["500"], res.Systems[1].Loads["500"]
	if good.Rate <= 0 || good.P99 < good.P50 || good.CPU <= 0 || good.Memory <= 0 || bad.Rate <= 0 || bad.CPU != 0 {
		t.Errorf("got %+v and %+v, want rates of both, and CPU of the one whose process is known", good, bad)
	}
}

func TestEveryProblemIsNamedBeforeAnythingStarts(t *testing.T) {
	cfg := config("a=127.0.0.1:1", "a=127.0.0.1:2", "b=nowhere")
	cfg.Systems, cfg.Loads = []string{"mosquitto", "nats"}, []string{"500", "7"}
	cfg.Mosquitto, cfg.NATSServer = filepath.Join(t.TempDir(), "none"), "no-nats-server"
	cfg.Username = map[string]string{"c": "ada"}
	cfg.ZoneRTT = time.Millisecond
	cfg.TLS = true
	_, err := cfg.plan()
	for _, want := range []string{"--zone-rtt cannot", "--tls needs", "apt-get install mosquitto",
		"go install github.com/nats-io", `duplicate system name "a"`, "--target b=nowhere", "--loads 500,7", `--username refers to "c"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

func TestNATSFailsWithFewerMessagesCopiesOrSyncs(t *testing.T) {
	node := func(last, replicas int, sync bool) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"config":{"sync_always":%t},"account_details":[{"stream_detail":[{"name":"$MQTT_sess"},
				{"name":"$MQTT_msgs","config":{"num_replicas":%d,"storage":"file"},"state":{"last_seq":%d}}]}]}`, sync, replicas, last)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	whole := node(7, 3, true)
	for name, odd := range map[string]string{"whole": whole, "behind": node(6, 3, true), "ahead": node(8, 3, true), "one copy": node(7, 1, true), "no sync": node(7, 3, false)} {
		if err := checkNATS(t.Context(), []string{whole, odd, whole}, 7, true).Err(); (err == nil) != (name == "whole") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestFiguresAreMediansAndRatiosReferToTheRival(t *testing.T) {
	ours, theirs := &System{Name: "ours", Loads: map[string]*Measure{}}, &System{Name: "theirs", Loads: map[string]*Measure{}}
	for _, s := range []Sample{{Rate: 900, P99: 2}, {Rate: 100, P99: 4}, {Rate: 300, P99: 90}} {
		ours.add("4000", s)
	}
	theirs.add("4000", Sample{Rate: 100, P99: 6})
	theirs.add("4000", Sample{Rate: 200, P99: 10})
	var b strings.Builder
	if err := (&Result{Rival: "theirs", Systems: []*System{ours, theirs}}).Report().WriteText(&b); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(b.String()), " ")
	for _, want := range []string{"ours 300 - 4.00 - - - - 100-900/s", "theirs 150 - 8.00", "ours 2.00 - 0.500 - -"} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in\n%s", want, b.String())
		}
	}
}
