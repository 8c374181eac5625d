package scenarios

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// The tests of this file are make bench-rounds.

const roundsWarmUp = 700 * time.Millisecond

// budgetCluster starts three nodes of the binary that an environment variable names.
func budgetCluster(t *testing.T, variable, budget string) *devcluster.Cluster {
	if os.Getenv(variable) == "" {
		t.Skip("run make bench-rounds")
	}
	environ := []string{"SLUICE_WAL_SEGMENT_MIB=8", "SLUICE_WAL_LATENCY_BUDGET=" + budget}
	c, stop, err := bench.FreshCluster(t.Context(), "", devcluster.Options{Binary: os.Getenv(variable), Nodes: 3, Shards: 24, Environ: environ})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stop() })
	return c
}

// alternate measures the clusters in turn, and returns the median of each.
func alternate(t *testing.T, clusters []*devcluster.Cluster, measure func(*devcluster.Cluster) (float64, error)) (medians []float64) {
	rounds, err := strconv.Atoi(os.Getenv("BUDGET_ROUNDS"))
	if err != nil {
		t.Fatal(err)
	}
	values := make([][]float64, len(clusters))
	for range rounds {
		for i, c := range clusters {
			value, err := measure(c)
			if err != nil {
				t.Fatal(err)
			}
			values[i] = append(values[i], value)
		}
	}
	for _, v := range values {
		slices.Sort(v)
		medians = append(medians, v[len(v)/2])
	}
	return medians
}

func uniquePrefix() string { return strconv.FormatInt(time.Now().UnixMilli(), 36) }

// busyRate returns the messages per second of clients that keep their windows full.
func busyRate(ctx context.Context, c *devcluster.Cluster, protocol string, clients, window int) (rate float64, err error) {
	const measured = 1500 * time.Millisecond
	var acked atomic.Int64
	var began time.Time
	count := func(string, uint64) {
		if since := time.Since(began) - roundsWarmUp; since >= 0 && since < measured {
			acked.Add(1)
		}
	}
	load := bench.Load{Addrs: bench.MQTTAddrs(c), Connections: clients, Window: window, Duration: roundsWarmUp + measured, Prefix: uniquePrefix(), Acked: count}
	load.Devices = 100 // so that the rate does not depend on the leader of one shard
	load.Around = func(publish func()) error {
		began = time.Now()
		publish()
		return nil
	}
	if protocol == "MQTT" {
		_, err = bench.Run(ctx, load)
	} else {
		began = time.Now()
		err = postLoad(c, load)
	}
	return float64(acked.Load()) / measured.Seconds(), err
}

// postLoad runs a load over HTTP/1.1, where each request in flight needs a connection.
func postLoad(c *devcluster.Cluster, load bench.Load) error {
	var running errgroup.Group
	end := time.Now().Add(load.Duration)
	for i := range load.Connections * load.Window {
		running.Go(func() error {
			url := "http://" + c.Nodes()[i/load.Window%3].HTTP + "/api/v1/telemetry"
			client := http.Client{Transport: new(http.Transport), Timeout: bench.DrainMax}
			defer client.CloseIdleConnections()
			for n := i; time.Now().Before(end); n++ {
				body := fmt.Sprintf(`{"device_id":"%s-%d","sensors":{"v":1}}`, load.Prefix, n%load.Devices)
				response, err := client.Post(url, "application/json", strings.NewReader(body))
				if err != nil {
					return err
				}
				io.Copy(io.Discard, response.Body)
				response.Body.Close()
				if response.StatusCode < 300 {
					load.Acked("", 0)
				}
			}
			return nil
		})
	}
	return running.Wait()
}

func TestRoundsKeepTheRateOfBusyClients(t *testing.T) {
	clusters := []*devcluster.Cluster{
		budgetCluster(t, "BUDGET_BINARY", "4ms"), budgetCluster(t, "BUDGET_BINARY", "50ms"), budgetCluster(t, "BUDGET_BEFORE", "50ms"),
	}
	fmt.Printf("%-24s %8s %8s %6s %14s %6s\n", "messages/s", "default", "50 ms", "ratio", "50 ms, before", "ratio")
	for _, protocol := range []string{"MQTT", "HTTP"} {
		for _, clients := range []int{1, 2, 10, 50} {
			for _, window := range []int{1, 2, 20} {
				name := fmt.Sprintf("%s-%dx%d", protocol, clients, window)
				t.Run(name, func(t *testing.T) {
					rates := alternate(t, clusters, func(c *devcluster.Cluster) (float64, error) {
						return busyRate(t.Context(), c, protocol, clients, window)
					})
					ratio := rates[1] / rates[2]
					fmt.Printf("%-24s %8.0f %8.0f %6.2f %14.0f %6.2f\n", name, rates[0], rates[1], rates[1]/rates[0], rates[2], ratio)
					if !(ratio >= 1/budgetRegressionMax) {
						t.Errorf("the rate is %.2f times that of the previous release, want at least %.2f", ratio, 1/budgetRegressionMax)
					}
				})
			}
		}
	}
}

// subscribeDurably acknowledges all telemetry until the test ends.
func subscribeDurably(t *testing.T, c *devcluster.Cluster) {
	conn, err := net.Dial("tcp", bench.MQTTAddrs(c)[1])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: "backend"}), mqtt.Connack); err != nil {
		t.Fatal(err)
	}
	if _, err := mqtt.V311.Request(conn, mqtt.V311.Subscribe(1, "devices/+/telemetry"), mqtt.Suback); err != nil {
		t.Fatal(err)
	}
	go func() {
		in := bufio.NewReader(conn)
		for {
			p, err := mqtt.V311.Read(in)
			if err != nil {
				return
			}
			conn.Write(mqtt.AppendPuback(nil, p.ID))
		}
	}()
}

// syncRate returns the syncs per second of all nodes at 600 messages a second.
func syncRate(ctx context.Context, c *devcluster.Cluster, connections, devices int) (float64, error) {
	load := bench.Load{Addrs: bench.MQTTAddrs(c), Connections: connections, Devices: devices, Window: 20, Rate: 600, Duration: 5 * time.Second, Prefix: uniquePrefix()}
	var before, after bench.Counters
	load.Around = func(publish func()) error {
		if err := before.Read(ctx, c); err != nil {
			return err
		}
		publish()
		return after.Read(ctx, c)
	}
	_, err := bench.Run(ctx, load)
	return (after.Syncs - before.Syncs) / load.Duration.Seconds(), err
}

func TestRoundsKeepTheSavingsOfSparseFleets(t *testing.T) {
	clusters := []*devcluster.Cluster{
		budgetCluster(t, "BUDGET_BINARY", "4ms"), budgetCluster(t, "BUDGET_BEFORE", "50ms"), budgetCluster(t, "BUDGET_BINARY", "50ms"),
	}
	fmt.Printf("%-30s %8s %16s %8s\n", "syncs/s", "default", "50 ms, before", "50 ms")
	compare := func(name string, connections, devices int) {
		syncs := alternate(t, clusters, func(c *devcluster.Cluster) (float64, error) { return syncRate(t.Context(), c, connections, devices) })
		fmt.Printf("%-30s %8.0f %16.0f %8.0f\n", name, syncs[0], syncs[1], syncs[2])
		if saved := syncs[0] - syncs[2]; saved < 0.9*(syncs[0]-syncs[1]) {
			t.Errorf("%s: the budget saves %.0f syncs/s, want at least 0.9 of the previous release's %.0f", name, saved, syncs[0]-syncs[1])
		}
	}
	compare("1,200 devices", 1200, 1)
	compare("6 gateways", 6, 100)
	for _, c := range clusters {
		subscribeDurably(t, c)
	}
	compare("6 gateways and a subscriber", 6, 100)
}
