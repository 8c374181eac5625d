package busy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

const patience = 2 * time.Minute

type cluster struct {
	tb     testing.TB
	binary string
	nodes  []*devcluster.Node
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func startCluster(tb testing.TB) *cluster {
	opt := devcluster.Options{Binary: testbin.Sluice(tb), Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 6}
	c := testcluster.StartWith(tb, opt)
	return &cluster{tb, opt.Binary, c.Nodes()}
}

// sluice runs a command against the last node.
func (c *cluster) sluice(args string) (string, error) {
	cmd := exec.CommandContext(c.tb.Context(), c.binary, strings.Fields(args)...)
	cmd.Env = append(os.Environ(), "SLUICE_API=http://"+c.nodes[2].HTTP)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("sluice %s: %w: %s", args, err, out)
	}
	return string(out), err
}

func (c *cluster) run(args string) string {
	c.tb.Helper()
	out, err := c.sluice(args)
	must(c.tb, err)
	return out
}

// client is an MQTT 3.1.1 connection.
type client struct {
	net.Conn
	in *bufio.Reader
}

func dial(node *devcluster.Node, id string) (*client, error) {
	nc, err := net.Dial("tcp", node.MQTT)
	if err != nil {
		return nil, err
	}
	if _, err := mqtt.V311.Request(nc, mqtt.V311.Connect(mqtt.Options{ClientID: id, Clean: true}), mqtt.Connack); err != nil {
		nc.Close()
		return nil, err
	}
	return &client{nc, bufio.NewReader(nc)}, nil
}

// send writes publishes, and waits for their acknowledgements.
func (c *client) send(packets []byte, publishes int) error {
	if _, err := c.Write(packets); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c.in, int64(publishes*mqtt.PubackBytes))
	return err
}

// load is a client that sends one window of publishes after another.
type load struct {
	topic            string
	window, messages int // publishes in flight, and messages in each
}

var (
	backlog = load{"gateways/site/telemetry", 20, 1000}
	flood   = load{"devices/d1/telemetry", 1000, 1}
)

// lastTime gives every message a time of its own, in milliseconds.
var lastTime atomic.Int64

func init() { lastTime.Store(time.Now().Add(-30 * 24 * time.Hour).UnixMilli()) }

func (l load) payload() []byte {
	const message = `{"device_id":"d%d","timestamp":%d,"sensors":{"a":1,"b":2,"c":3,"d":4}}`
	if l.messages == 1 {
		return fmt.Appendf(nil, message, 1, lastTime.Add(1))
	}
	array := []byte{'['}
	for i := range l.messages {
		array = append(fmt.Appendf(array, message, i%100, lastTime.Add(1)), ',')
	}
	array[len(array)-1] = ']'
	return array
}

// start sends until stop is called, and counts the acknowledged messages.
func (l load) start(tb testing.TB, node *devcluster.Node, id string) (acked *atomic.Int64, stop func()) {
	c, err := dial(node, id)
	must(tb, err)
	acked = new(atomic.Int64)
	window := make(chan struct{}, l.window)
	ended := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		defer close(ended)
		for ack := make([]byte, mqtt.PubackBytes); ; <-window {
			if _, err := io.ReadFull(c.in, ack); err != nil {
				return
			}
			acked.Add(int64(l.messages))
		}
	})
	running.Go(func() {
		out := bufio.NewWriter(c)
		for n := 0; ; n++ {
			if len(window) == cap(window) && out.Flush() != nil {
				return
			}
			select {
			case window <- struct{}{}:
			case <-ended:
				return
			}
			if _, err := out.Write(mqtt.V311.AppendPublish(nil, uint16(n%65535+1), l.topic, l.payload(), false)); err != nil {
				return
			}
		}
	})
	stop = func() {
		c.Close()
		running.Wait()
	}
	tb.Cleanup(stop)
	return acked, stop
}
