//go:build deploy

package monitoring

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/testing/promtest"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

const (
	rulesFile  = "../../prometheus/rules.yaml"
	dashboards = "../../grafana/dashboards"
	runbooks   = "../../../docs/runbooks/"
	patience   = 3 * time.Minute
	day        = 24 * time.Hour
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func program(t *testing.T, version string) string {
	t.Helper()
	return testbin.Variant{Version: version}.Path(t)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// watched is a cluster under load that a Prometheus scrapes.
type watched struct {
	nodes []*devcluster.Node
	api   *client.Client // of the first node
	prom  *promtest.Server
	fleet *simulate.Simulator
}

// watch starts a node for each of opt.Zones, by default three, each at an address of its own.
func watch(t *testing.T, opt devcluster.Options, speed int) *watched {
	t.Helper()
	if opt.Zones == nil {
		opt.Zones = []string{"a", "b", "c"}
	}
	if opt.Binary == "" {
		opt.Binary = program(t, "v1")
	}
	opt.Nodes, opt.Shards, opt.FlushInterval = len(opt.Zones), 4, time.Second
	for i := len(opt.Hosts); i < opt.Nodes; i++ {
		opt.Hosts = append(opt.Hosts, fmt.Sprint("127.0.0.", i+1))
	}
	port, err := devcluster.FreePorts(2 * opt.Nodes)
	must(t, err)
	opt.MQTTPort, opt.HTTPPort = port, port+opt.Nodes

	w := &watched{}
	w.prom, err = promtest.Start(promtest.Config{Rules: rulesFile, Dir: t.TempDir(), Speed: speed})
	must(t, err)
	t.Cleanup(w.prom.Close)
	var mqtt, http []string
	for i, host := range opt.Hosts {
		mqtt, http = append(mqtt, fmt.Sprint(host, ":", opt.MQTTPort+i)), append(http, fmt.Sprint(host, ":", opt.HTTPPort+i))
	}
	must(t, w.prom.Scrape(http...)) // it takes five seconds to begin

	w.nodes = testcluster.StartWith(t, opt).Nodes()
	t.Cleanup(func() {
		for _, n := range w.nodes {
			must(t, n.Kill())
		}
	})
	w.api, err = w.nodes[0].Client()
	must(t, err)
	t.Cleanup(w.api.Close)

	w.fleet, err = simulate.New(slog.New(slog.DiscardHandler), simulate.Config{
		Brokers: mqtt, Devices: 12, Interval: 250 * time.Millisecond, FaultEvery: -1, DrainTimeout: time.Millisecond,
	})
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() { w.fleet.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return w
}

// tail is the end of a node's log.
func tail(n *devcluster.Node, count int) string {
	log, _ := os.ReadFile(n.Data + ".log")
	lines := strings.SplitAfter(string(log), "\n")
	return strings.Join(lines[max(0, len(lines)-count-1):], "")
}

// withCertificate gives the first node a port for MQTT over TLS, with the files mqtt.pem and mqtt.key of a directory. The
// certificate was made a year ago.
func withCertificate(t *testing.T, opt *devcluster.Options, dir string, left time.Duration) {
	t.Helper()
	cert, key := issue(t, left)
	must(t, os.MkdirAll(dir, 0o750))
	must(t, os.Rename(cert, dir+"/mqtt.pem"))
	must(t, os.Rename(key, dir+"/mqtt.key"))
	port, err := devcluster.FreePorts(1)
	must(t, err)
	opt.Prefix = func(i int) []string {
		if i > 0 {
			return nil
		}
		return []string{"env", fmt.Sprint("SLUICE_MQTT_TLS_LISTEN=127.0.0.1:", port), "SLUICE_MQTT_TLS_CERT=" + dir + "/mqtt.pem", "SLUICE_MQTT_TLS_KEY=" + dir + "/mqtt.key"}
	}
}

func issue(t *testing.T, left time.Duration) (cert, key string) {
	ca := tlstest.New(t)
	ca.IssueAs("mqtt", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now().Add(-365*day), time.Now().Add(left) })
	return ca.Path("mqtt.pem"), ca.Path("mqtt.key")
}

// raiseAnomaly sends readings of pump-7 until one is outside of what its sensor can measure.
func (w *watched) raiseAnomaly(t *testing.T) {
	t.Helper()
	testenv.Eventually(t, "the check passes", func() error {
		return exec.Command(program(t, "v1"), "anomalies", "range", "pressure", "--min", "0", "--max", "10", "--api", w.nodes[0].URL()).Run()
	})
	testenv.Eventually(t, "the check passes", func() error {
		if _, err := w.api.Publish(t.Context(), []byte(`{"device_id":"pump-7","sensors":{"pressure":99},"metadata":{"model":"x1"}}`), ""); err != nil {
			return err
		}
		d, err := w.api.Device(t.Context(), "pump-7")
		if err == nil && len(d.Anomalies) == 0 {
			err = fmt.Errorf("no anomaly: %+v", d)
		}
		return err
	})
}
