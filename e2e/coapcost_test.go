package e2e

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// BenchmarkCoAPBesideMQTT compares the CPU time of all nodes per message, with one message in flight per client.
// With 100,000 devices, every CoAP request needs a login, while MQTT keeps its connections.
func BenchmarkCoAPBesideMQTT(b *testing.B) {
	c := testcluster.Start(b, withShards(3), withCoAP(b))
	for _, load := range []struct{ clients, messages, devices int }{{1, 500, 1}, {200, 50, 200}, {200, 100, 100_000}} {
		b.Run(fmt.Sprintf("clients=%d/devices=%d", load.clients, load.devices), func(b *testing.B) {
			var costs [2][]float64
			for round := 0; b.Loop(); round++ {
				for protocol, connect := range []func(*testing.B, *devcluster.Node, int) func(string, int){mqttSender, coapSender} {
					senders := make([]func(string, int), load.clients)
					for i := range senders {
						senders[i] = connect(b, c.Nodes()[i%3], round*load.clients+i)
						senders[i](fmt.Sprint("warm", i), 0)
					}
					before := nodesCPU(b, c)
					var clients sync.WaitGroup
					for i, send := range senders {
						clients.Go(func() {
							for k := round * load.messages; k < (round+1)*load.messages; k++ {
								send(fmt.Sprintf("%d-%d", protocol, (k*load.clients+i)%load.devices), k)
							}
						})
					}
					clients.Wait()
					costs[protocol] = append(costs[protocol], float64((nodesCPU(b, c)-before).Microseconds())/float64(load.clients*load.messages))
				}
			}
			for protocol, unit := range []string{"µs/mqtt", "µs/coap"} {
				slices.Sort(costs[protocol])
				b.ReportMetric(costs[protocol][b.N/2], unit)
			}
		})
	}
}

func nodesCPU(b *testing.B, c *devcluster.Cluster) (sum time.Duration) {
	for _, n := range c.Nodes() {
		used, err := bench.CPUOf(n.PID)
		if err != nil {
			b.Fatal(err)
		}
		sum += used
	}
	return sum
}

func mqttSender(b *testing.B, n *devcluster.Node, id int) func(string, int) {
	p, err := publisher.New(slog.New(slog.DiscardHandler), publisher.Config{Brokers: []string{n.MQTT}, ClientID: fmt.Sprint("c", id)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = p.Close() })
	return func(device string, _ int) {
		if err := errors.Join(p.Publish(b.Context(), "devices/"+device+"/telemetry", []byte(coapReading), func(publisher.Result) {}), p.Flush(b.Context())); err != nil {
			b.Error(err)
		}
	}
}

func coapSender(b *testing.B, n *devcluster.Node, _ int) func(string, int) {
	conn, err := new(net.Dialer).DialContext(b.Context(), "udp", n.CoAP)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	reply := make([]byte, 256)
	return func(device string, id int) {
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		_, _ = conn.Write(fmt.Appendf([]byte{0x40, 2, byte(id >> 8), byte(id)}, "\xb7devices%c%s\x09telemetry\xff%s", len(device), device, coapReading))
		if size, err := conn.Read(reply); err != nil || reply[1] != 0x44 {
			b.Errorf("reply %q: %v", reply[:size], err)
		}
	}
}
