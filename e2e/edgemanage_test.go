package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestEdgeIsManagedFromTheCluster(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withEdge)
	node := c.Nodes()[0]
	s := startEdge(t, c, "plant", "")
	file := filepath.Join(t.TempDir(), "site.yaml")
	config := func(code int, want string, args ...string) {
		t.Helper()
		stdout, stderr, got := try(t, append([]string{"gateway", "config"}, append(args, "--api", "http://"+node.HTTP)...)...)
		if got != code || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("%v: exit code %d, want %d and %q\n%s%s", args, got, code, want, stdout, stderr)
		}
	}
	set := func(text string, code int, want string) {
		t.Helper()
		s.must(os.WriteFile(file, []byte(text), 0o600))
		config(code, want, "set", "plant", file, "--wait", "--timeout", "2m")
	}

	set("\ufeffuplink:\r\n  batch_interval: 50ms\r\n", 0, "config: applied")
	config(1, "plan", "set", "plan", file)
	set("queue:\n\tmax_size: 1GB\n", 1, "site.yaml:2: indented with a tab")
	set("queue:\n  maxsize: 1GB\n", 1, "refused\n  "+file+":2: queue.maxsize: unknown key, did you mean max_size?")
	eventuallyPrints(t, node, "gateway show plant", "remote configuration refused")
	set("clients: [{password: x}]", 1, "every operator can read")

	closed, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	closed.Close()
	set("rollback_timeout: 2s\nuplink: {addresses: ["+closed.Addr().String()+"]}", 1, "rolled back\n  the new uplink settings did not reach")

	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer occupied.Close()
	succeeds(t, node, "shadow", "update", "plant", "--name", "edge", "--desired", `{"config":{"mqtt":{"listen":"`+occupied.Addr().String()+`"}}}`)
	testenv.Eventually(t, "the occupied port is reported", func() bool {
		_, stderr, _ := try(t, "gateway", "config", "get", "plant", "--api", "http://"+node.HTTP)
		return strings.Contains(stderr, "config: rolled back") && strings.Contains(stderr, "address already in use")
	})
	s.publish("devices/plant-a/telemetry", `{"sensors":{"n":3}}`)
	occupied.Close()
	config(0, "config: applied", "retry", "plant", "--wait", "--timeout", "2m")

	s.must(os.WriteFile(file, []byte("rules:\n- topic: meters/{device}/{sensor}\n  payload: number\n"), 0o600))
	succeeds(t, node, "mapping", "set", "--rules", file)
	testenv.Eventually(t, "the desired and the reported state name the mapping", func() bool {
		return !strings.Contains(succeeds(t, node, "shadow", "get", "plant", "--name", "edge"), `"mappings": ""`)
	})
	s.link.Away(true)
	s.restart()
	s.MQTT = occupied.Addr().String()
	s.publish("meters/plant-a/n", "4")
	s.link.Away(false)
	testenv.Eventually(t, "both readings are stored", func() error {
		rows, err := readings(t.Context(), node, "plant-a")
		if err != nil {
			return err
		}
		return testenv.Expect(len(rows) == 2 && rows[0].Value+rows[1].Value == 7)
	})

	config(0, "config: applied", "delete", "plant", "--wait", "--timeout", "2m")
	s.await(func(st devedge.Status) bool { return len(st.Problems) == 0 })
}
