package e2e

import (
	"crypto/rand"
	"fmt"
	"math/bits"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestEdgeUplink(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, edgeNode)
	for name, test := range map[string]func(*testing.T, *devcluster.Cluster){
		"enrollment": enrollmentNamesItsFailures, "renewal": certificateIsRenewed, "proxy": uplinkPassesAProxy,
		"traffic": uplinkTrafficIsLimited, "backoff": reconnectsBackOff, "dropped": droppedMessagesAreReported,
		"damage": damagedQueueIsReported, "clock": gatewayWithoutAClock, "once": bothBrokersStoreOnce,
	} {
		t.Run(name, func(t *testing.T) { test(t, c) })
	}
}

func enrollmentNamesItsFailures(t *testing.T, c *devcluster.Cluster) {
	s := createSite(t, c, v1.SiteRequest{ID: "new"})
	for want, change := range map[string]func(*v1.SiteEnrollment){
		"matches --ca-sha256":   func(e *v1.SiteEnrollment) { e.CASHA256 = strings.Repeat("0", 64) },
		"pass the cluster's CA": func(e *v1.SiteEnrollment) { e.CASHA256 = "" },
		"does not speak TLS":    func(e *v1.SiteEnrollment) { e.Cluster = c.Nodes()[0].HTTP },
		"cluster's shared port": func(e *v1.SiteEnrollment) { e.Cluster = c.Nodes()[0].MQTT },
		"401":                   func(e *v1.SiteEnrollment) { e.Code += "x" },
	} {
		e := s.enrollment
		change(&e)
		wants(t, "enroll", fmt.Sprint(s.Enroll(t.Context(), e)), want)
	}
	_, err := s.Exec(t.Context(), append(strings.Fields(s.enrollment.Command)[1:], "--data", s.Data)...)
	s.must(err)
	s.must(os.Truncate(filepath.Join(s.Data, "identity.json"), 100))
	s.must(s.Start(t.Context()))
	s.await(devedge.Drained)
	if newEdgeAgent(t).Enroll(t.Context(), s.enrollment) == nil {
		t.Error("the code enrolled a second gateway")
	}
	out, _ := s.Exec(t.Context(), "run", "--data", s.Data, "--config", s.Config)
	wants(t, "a second agent", out, "locked by another process")
}

func certificateIsRenewed(t *testing.T, c *devcluster.Cluster) {
	s := createSite(t, c, v1.SiteRequest{ID: "brief", SiteSettings: v1.SiteSettings{CertificateLifetime: "30s"}})
	s.must(s.Enroll(t.Context(), s.enrollment))
	s.must(s.Start(t.Context()))
	first := s.await(devedge.Drained).CertificateExpires
	s.await(func(st devedge.Status) bool { return st.CertificateExpires.After(first) })
	s.restart()
	s.count("brief-a", 0, 3)
	storedOnce(t, c.Nodes()[0], "brief-a", 3)
}

func uplinkPassesAProxy(t *testing.T, c *devcluster.Cluster) {
	if _, err := exec.LookPath("tinyproxy"); err != nil {
		testenv.Missing(t, "tinyproxy is not installed")
	}
	s := createSite(t, c, v1.SiteRequest{ID: "factory"})
	port, err := devcluster.FreePorts(1)
	s.must(err)
	address, config := fmt.Sprintf("127.0.0.1:%d", port), filepath.Join(t.TempDir(), "tinyproxy.conf")
	s.must(os.WriteFile(config, fmt.Appendf(nil, "Listen 127.0.0.1\nPort %d\nMaxClients 8\nTimeout 600\nBasicAuth edge secret\n", port), 0o600))
	proxy := exec.CommandContext(t.Context(), "tinyproxy", "-d", "-c", config)
	s.must(proxy.Start())
	t.Cleanup(func() { proxy.Wait() })
	testenv.Eventually(t, "the proxy listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return testenv.Expect(conn.Close() == nil)
	})
	wants(t, "enroll", fmt.Sprint(s.Enroll(t.Context(), s.enrollment, "--proxy", address)), "407", "user and password")
	s.must(s.Enroll(t.Context(), s.enrollment, "--proxy", "http://edge:secret@"+address))
	s.must(s.Start(t.Context()))
	s.count("factory-a", 0, 100)
	storedOnce(t, c.Nodes()[0], "factory-a", 100)
	s.must(proxy.Process.Kill())
	s.await(func(st devedge.Status) bool { return strings.HasPrefix(st.Error, "proxy "+address) })
}

// noisy returns messages that take about 16 bytes for each of their words, even when compressed.
func noisy(messages, words int) (payloads []string) {
	for n := range messages {
		var noise strings.Builder
		for range words {
			noise.WriteString(rand.Text())
		}
		payloads = append(payloads, fmt.Sprintf(`{"sensors":{"n":%d},"metadata":{"noise":"%s"}}`, n, &noise))
	}
	return payloads
}

func uplinkTrafficIsLimited(t *testing.T, c *devcluster.Cluster) {
	const rate = 20_000
	s := startEdge(t, c, "cell", fmt.Sprintf("uplink: {batch_interval: 1s, rate_limit: %d}", rate))
	began, before := time.Now(), s.up.Load()
	s.publish("devices/cell-a/telemetry", noisy(100, 40)...)
	s.await(devedge.Drained)
	if sent, elapsed := s.up.Load()-before, time.Since(began); sent < 3*rate || float64(sent) > rate*(elapsed.Seconds()+0.5) {
		t.Errorf("%d bytes were sent in %v", sent, elapsed)
	}
	traffic := func() int64 { return s.up.Load() + s.down.Load() }
	testenv.Eventually(t, "the idle link is silent", func() bool {
		before = traffic()
		time.Sleep(3 * time.Second)
		return traffic() == before
	})
	var messages []string
	for n := range 600 {
		messages = append(messages, fmt.Sprintf(`{"timestamp":%d,"sensors":{"temperature":21.%d,"humidity":4%d}}`, began.Unix()-600+int64(n), n*n%7, n%3))
	}
	payload := "[" + strings.Join(messages, ",") + "]"
	s.publish("devices/cell-b/telemetry", payload)
	s.await(devedge.Drained)
	if bytes := traffic() - before; bytes > int64(len(payload)/10) {
		t.Errorf("%d bytes of JSON took %d bytes", len(payload), bytes)
	}
}

func reconnectsBackOff(t *testing.T, c *devcluster.Cluster) {
	s := startEdge(t, c, "flap", "uplink: {}")
	began, before := time.Now(), s.connections.Load()
	for time.Since(began) < 4*time.Second { // connections succeed, but do not last
		s.link.Cut()
		time.Sleep(100 * time.Millisecond)
	}
	if got, limit := s.connections.Load()-before, bits.Len(uint(time.Since(began)/(125*time.Millisecond))); got > int64(limit) {
		t.Errorf("%d connections in %v, want at most %d", got, time.Since(began), limit)
	}
}

func droppedMessagesAreReported(t *testing.T, c *devcluster.Cluster) {
	s := startEdge(t, c, "small", "queue: {max_size: 8MiB, when_full: drop_oldest}")
	s.link.Away(true)
	s.publish("devices/small-a/telemetry", noisy(600, 400)...)
	s.link.Away(false)
	dropped := s.await(devedge.Drained).Dropped
	awaitSite(t, c.Nodes()[0], "small", func(site v1.Site) bool { return site.Dropped == dropped && len(site.Losses) > 0 })
	rows, err := readings(t.Context(), c.Nodes()[0], "small-a")
	if s.must(err); dropped == 0 || len(rows) != 600-int(dropped) || rows[0].Value != float64(dropped) {
		t.Errorf("%d of 600 messages are stored, and %d reported as dropped", len(rows), dropped)
	}
}
