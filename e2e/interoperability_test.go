package e2e

import (
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// pahoUnjudged are tests whose result says nothing about a server; docs/reference/mqtt.md has the reasons.
var pahoUnjudged = []string{
	"test_subscribe_failure",                          // wants one on which nobody may subscribe to test/nosubscribe
	"test_request_response", "test_subscribe_options", // publish without waiting for the SUBACK
}

// TestInteroperabilityTestsOfPahoPassOverThreeNodes runs the suites of Eclipse Paho, each
// connection on the next node, so that the clients of a test and the connections of a session
// are on different ones.
func TestInteroperabilityTestsOfPahoPassOverThreeNodes(t *testing.T) {
	t.Parallel()
	dir := setting(t, "SLUICE_PAHO_TESTING")
	if dir == "" {
		t.Skip("SLUICE_PAHO_TESTING names no checkout of github.com/eclipse/paho.mqtt.testing")
	}
	cluster := testcluster.Start(t, func(o *devcluster.Options) { o.Environ = append(o.Environ, "SLUICE_MQTT_KEEP_ALIVE_MAX=60s") }) // client_test5 wants it
	_, port, _ := strings.Cut(inTurn(t, mqttAddrs(cluster)), ":")
	for suite, tests := range map[string]int{"client_test": 10, "client_test5": 27} {
		t.Run(suite, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "pahosuite.py", filepath.Join(dir, "interoperability"), suite, port)
			cmd.Dir = "testdata/clients"
			var report strings.Builder
			cmd.Stderr = &report
			out, err := cmd.Output()
			if err != nil {
				t.Fatalf("%v\n%s", err, report.String())
			}
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			lines = lines[max(0, len(lines)-tests):] // behind what the suite prints
			if len(lines) < tests {
				t.Errorf("%d of %d tests were run", len(lines), tests)
			}
			for _, line := range lines {
				if result, test, _ := strings.Cut(line, " "); result != "ok" && !slices.Contains(pahoUnjudged, test) {
					t.Error(line)
				}
			}
			t.Logf("\n%s", strings.Join(lines, "\n"))
			if t.Failed() {
				t.Log(report.String())
			}
		})
	}
}

// inTurn listens on an address that gives each connection to the next of others. It passes
// on half-closed connections: a client that is still sending reads from one why it was
// disconnected.
func inTurn(t *testing.T, addrs []string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ; i++ {
			client, err := l.Accept()
			if err != nil {
				return // closed
			}
			node, err := net.Dial("tcp", addrs[i%len(addrs)])
			if err != nil {
				t.Error(err)
				_ = client.Close() // the client is told by the error above
				continue
			}
			running.Go(func() { join(client.(*net.TCPConn), node.(*net.TCPConn)) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close() // ends Accept
		running.Wait()
	})
	return l.Addr().String()
}

// join passes on what either side sends, and its end, until both have ended.
func join(a, b *net.TCPConn) {
	var both sync.WaitGroup
	for _, way := range [][2]*net.TCPConn{{a, b}, {b, a}} {
		both.Go(func() {
			_, _ = io.Copy(way[1], way[0]) // an error is an end
			_ = way[1].CloseWrite()        // fails when the other side has gone altogether
		})
	}
	both.Wait()
	_, _ = a.Close(), b.Close() // nothing is left to lose
}
