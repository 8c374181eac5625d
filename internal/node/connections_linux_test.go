package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/collector"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
)

// BenchmarkInMemoryConnections connects b.N clients to a whole node over an in-memory listener, so it measures neither
// sockets nor the kernel. Each client has a durable session, a will, a keep-alive, a subscription of its own and one
// that all share. Run it with make bench-connections.
func BenchmarkInMemoryConnections(b *testing.B) {
	if b.N == 1 { // the trial run of package testing
		return
	}
	collector.Bound(512 << 20) // as in the binary
	n := b.N
	f := startMemFleet(b, n+1)
	fmt.Printf("%d clients on one node over an in-memory listener (no sockets)\n", n)
	before := idleResidentBytes(b)
	conns := make([]*memConn, n)
	f.step("connect and subscribe", func() {
		for i := range conns {
			f.await(packets.Suback, i-2000)
			id := fmt.Sprintf("meter-%07d", i)
			conns[i] = f.dial(id, "devices/"+id+"/commands", "fleet/all")
		}
		f.await(packets.Suback, n)
	})
	b.ReportMetric(float64(idleResidentBytes(b)-before)/float64(n), "resident-B/connection")
	b.ReportMetric(0, "ns/op")
	monitor := f.dial("monitor", "status/#")
	f.await(packets.Suback, n+1)
	f.step("refuse one more", func() {
		f.dial("surplus", "fleet/all")
		f.until("the refusal", func() bool { return f.refused.CompareAndSwap(1, 0) })
	})
	f.step("list the first 10,000", func() { f.list(min(n, 10_000)) })
	f.step("ping from all", func() {
		for _, c := range conns {
			c.send(shortPacket(packets.Pingreq<<4, ""))
		}
		f.await(packets.Pingresp, n)
	})
	f.step("publish to all", func() {
		monitor.send(shortPacket(packets.Publish<<4, shortString("fleet/all")+"hello"))
		f.await(packets.Publish, n)
	})
	f.step("lose half, receive their wills", func() {
		for _, c := range conns[:n/2] {
			c.Close()
		}
		f.await(packets.Publish, n+n/2)
	})
	f.step("stop the node", f.stop)
}

// memFleet is a node and its in-memory MQTT 3.1.1 clients.
type memFleet struct {
	b        *testing.B
	accept   chan net.Conn
	api      *client.Client
	stop     func()
	received [16]atomic.Int64 // by packet type
	refused  atomic.Int64
}

func startMemFleet(b *testing.B, limit int) *memFleet {
	const host = "10.0.0.1"
	f := &memFleet{b: b, accept: make(chan net.Conn, 128)}
	cfg := defaultConfig()
	cfg.Node = NodeConfig{ID: "n0", Zone: "a", Data: b.TempDir()}
	cfg.Cluster.Listen, cfg.Cluster.Gossip, cfg.Cluster.Secret = host+":7400", host+":7401", "a secret of the benchmark, long enough"
	cfg.MQTT.Listen, cfg.HTTP.Listen = host+":1883", host+":8080"
	cfg.MQTT.ConnectionsMax, cfg.MQTT.Limits.Connects = limit, 1e6
	cfg.Cluster.InitClosed = new(false)
	cfg.HTTP.Auth.Anonymous = "admin"
	cfg.defaults()
	network := simnet.New(rand.New(rand.NewPCG(1, 1)))
	var running atomic.Pointer[node]
	sys := system{dial: network.Dial(host), gossip: network.Memberlist(cfg.Cluster.Gossip, func(string, []byte) {}, network.Dial(host)), born: running.Store}
	sys.listen = func(addr string) (net.Listener, error) {
		if addr == cfg.MQTT.Listen {
			return &memListener{conns: f.accept, closed: make(chan struct{})}, nil
		}
		return network.Listen(addr), nil
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if err := runOn(ctx, logger, "bench", cfg, sys); err != nil {
			b.Error(err)
		}
	}()
	f.stop = func() { cancel(); <-ended }
	b.Cleanup(f.stop)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return sys.dial(ctx, addr) }}
	var err error
	if f.api, err = client.New(client.Config{URL: "http://" + cfg.HTTP.Listen, HTTP: &http.Client{Transport: transport}}); err != nil {
		b.Fatal(err)
	}
	f.until("the API", func() bool { _, err := f.api.Status(ctx); return err == nil })
	if _, err := f.api.Init(ctx, v1.InitRequest{Shards: 24, Replicas: 1}); err != nil {
		b.Fatal(err)
	}
	f.until("the broker", running.Load().serving.Load)
	return f
}

// shortPacket and shortString encode up to 127 bytes.
func shortPacket(first byte, body string) []byte {
	return append([]byte{first, byte(len(body))}, body...)
}
func shortString(s string) string { return string([]byte{0, byte(len(s))}) + s }

func (f *memFleet) dial(id string, filters ...string) *memConn {
	const options = "\x04\x04\x0e\x10" // 3.1.1, durable with a will, keep-alive of an hour
	connect := shortString("MQTT") + options + shortString(id) + shortString("status/"+id) + shortString("offline")
	subscribe := "\x00\x01"
	for _, filter := range filters {
		subscribe += shortString(filter) + "\x01"
	}
	c := &memConn{receive: f.count, in: append(shortPacket(packets.Connect<<4, connect), shortPacket(packets.Subscribe<<4|2, subscribe)...)}
	f.accept <- c
	return c
}

// count counts the complete packets in p and returns the rest.
func (f *memFleet) count(p []byte) []byte {
	for ; len(p) >= 2 && len(p) >= 2+int(p[1]); p = p[2+p[1]:] {
		kind, last := p[0]>>4, p[1+p[1]]
		if kind == packets.Connack && last != 0 || kind == packets.Suback && last != 1 {
			f.refused.Add(1)
		}
		f.received[kind].Add(1)
	}
	return p
}

func (f *memFleet) until(what string, ok func() bool) {
	for deadline := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(2 * time.Millisecond) {
		if f.b.Failed() || time.Now().After(deadline) {
			f.b.Fatalf("gave up waiting for %s", what)
		}
	}
}

// await waits until the clients have received n packets of a type in total.
func (f *memFleet) await(kind byte, n int) {
	f.until(packets.PacketNames[kind], func() bool {
		if refused := f.refused.Load(); refused > 0 {
			f.b.Fatalf("%d requests were refused", refused)
		}
		return f.received[kind].Load() >= int64(n)
	})
}

func (f *memFleet) list(n int) {
	i := 0
	for c, err := range f.api.MQTTClients(f.b.Context(), client.ClientsQuery{}) {
		if want := fmt.Sprintf("meter-%07d", i); err != nil || c.ID != want {
			f.b.Fatalf("got client %q, %v, want %s", c.ID, err, want)
		}
		if i++; i == n {
			return
		}
	}
	f.b.Fatalf("listed %d clients, want %d", i, n)
}

// step prints what run costs the process, which includes the clients.
func (f *memFleet) step(name string, run func()) {
	cpu := func() time.Duration {
		var u syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	began, used := time.Now(), cpu()
	run()
	fmt.Printf("%-32s %8.3f s %8.3f s CPU %6d MiB peak so far\n", name, time.Since(began).Seconds(), (cpu() - used).Seconds(), statusBytes(f.b, "VmHWM:")>>20)
}

// idleResidentBytes releases unused memory first, as collector.Release does in an idle node.
func idleResidentBytes(b *testing.B) int {
	runtime.GC()
	debug.FreeOSMemory()
	return statusBytes(b, "VmRSS:")
}

func statusBytes(b *testing.B, key string) int {
	status, _ := os.ReadFile("/proc/self/status")
	_, value, _ := strings.Cut(string(status), key)
	var kib int
	if _, err := fmt.Sscan(value, &kib); err != nil {
		b.Fatalf("read %s %v", key, err)
	}
	return kib << 10
}
