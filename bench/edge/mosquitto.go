package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/dev/child"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// The queue is in memory, and neither it nor the window is limited, which is mosquitto's fastest setting. The default window
// would hold a bridge to 20 messages per round trip. "user" only keeps root from changing users.
const brokerConfig = `user root
allow_anonymous true
set_tcp_nodelay true
max_queued_messages 0
max_inflight_messages 0
listener %d 127.0.0.1
`

const bridgeConfig = `connection %[1]s
address %[2]s
bridge_cafile %[3]s
bridge_alpn mqtt
remote_clientid bridge-%[1]s
topic devices/# out 1
try_private false
restart_timeout 1 2
notifications_local_only true
notification_topic state
`

// mosquitto starts a broker that ends with g.
func (b *testbed) mosquitto(ctx context.Context, g *gateway, config string) (address string, pid int, err error) {
	port, err := devcluster.FreePorts(1)
	if err != nil {
		return "", 0, err
	}
	path := filepath.Join(b.dir, fmt.Sprintf("mosquitto-%d.conf", port))
	if err := os.WriteFile(path, []byte(fmt.Sprintf(brokerConfig, port)+config), 0o600); err != nil {
		return "", 0, err
	}
	var log strings.Builder
	cmd := exec.Command("mosquitto", "-c", path)
	cmd.Stderr, cmd.SysProcAttr = &log, child.Attributes()
	if err := cmd.Start(); err != nil {
		return "", 0, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	g.onClose(func() {
		_ = cmd.Process.Kill() // it may have exited
		<-exited               //nolint:errcheck // it was killed
	})
	address = fmt.Sprint("127.0.0.1:", port)
	err = until(ctx, "mosquitto", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil || len(exited) > 0
	})
	if len(exited) > 0 {
		err = fmt.Errorf("mosquitto exited: %s", &log)
	}
	return address, cmd.Process.Pid, err
}

// credentials returns those of the first node, which the receiving mosquitto presents too.
func (b *testbed) credentials() nodecert.Dir {
	return nodecert.Dir(filepath.Join(b.dir, "cluster", "edge-authority", b.node.ID))
}

func (b *testbed) bridge(ctx context.Context, g *gateway, target string) error {
	target, err := g.route(target)
	if err != nil {
		return err
	}
	if g.address, g.pid, err = b.mosquitto(ctx, g, fmt.Sprintf(bridgeConfig, g.name, target, b.credentials().CA())); err != nil {
		return err
	}
	var up atomic.Bool
	if err := g.subscribe(g.address, "state", func(payload string) { up.Store(payload == "1") }); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return until(ctx, "the bridge to connect", up.Load)
}

// bridgeToCluster is a starter for use with counted.
func (b *testbed) bridgeToCluster(ctx context.Context, g *gateway) error {
	return b.bridge(ctx, g, b.node.Shared)
}

// bridgeToMosquitto is a starter. It watches only the first device arrive, so that it does not slow the receiver down.
func (b *testbed) bridgeToMosquitto(ctx context.Context, g *gateway) error {
	port, err := devcluster.FreePorts(1)
	if err != nil {
		return err
	}
	files := b.credentials()
	receiver, pid, err := b.mosquitto(ctx, g, fmt.Sprintf("listener %d 127.0.0.1\ncertfile %s\nkeyfile %s\n", port, files.Certificate(), files.Certificate()))
	if err != nil {
		return err
	}
	g.receivers = []int{pid}
	var arrived atomic.Int64
	if err := g.subscribe(receiver, topic(g.name, 0), func(string) { arrived.Add(1) }); err != nil {
		return err
	}
	g.delivered = func(ctx context.Context) error {
		return until(ctx, "the bridge to deliver", func() bool { return int(arrived.Load())*g.fleet.devices >= g.fleet.sent })
	}
	return b.bridge(ctx, g, fmt.Sprint("127.0.0.1:", port))
}

// subscribe calls receive for each message on a topic until g is closed.
func (g *gateway) subscribe(address, topic string, receive func(payload string)) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	g.onClose(func() { conn.Close() })
	if _, err := mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: "observer", Clean: true, KeepAliveSeconds: 65535}), mqtt.Connack); err != nil {
		return err
	}
	if _, err := mqtt.V311.Request(conn, mqtt.V311.Subscribe(1, topic), mqtt.Suback); err != nil {
		return err
	}
	go func() {
		for r := bufio.NewReader(conn); ; {
			p, err := mqtt.V311.Read(r)
			if err != nil {
				return
			}
			if receive(p.Payload); p.ID != 0 {
				_, _ = conn.Write(mqtt.AppendPuback(nil, p.ID)) // the next read fails too
			}
		}
	}()
	return nil
}
