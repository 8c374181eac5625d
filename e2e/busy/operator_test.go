package busy

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

func (c *cluster) prints(t *testing.T, args, pattern string) {
	t.Helper()
	eventually(t, "sluice "+args+" prints "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(c.run(args)) })
}

func (c *cluster) page(t *testing.T, path string) string {
	resp, err := http.Get("http://" + c.nodes[2].HTTP + path)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(body)
}

// readingsOf returns a client's rate according to top.
func (c *cluster) readingsOf(t *testing.T, id string) float64 {
	var live v1.Live
	must(t, json.Unmarshal([]byte(c.run("top --json")), &live))
	for _, client := range live.BusiestClients {
		if client.ID == id {
			return client.Readings
		}
	}
	return 0
}

func TestAnOperatorFindsAndRestrainsCulprits(t *testing.T) {
	c := startCluster(t)
	const looping = "<b>plug/7"
	var loop sync.WaitGroup
	t.Cleanup(loop.Wait)
	loop.Go(func() {
		for n := 0; t.Context().Err() == nil; n++ {
			if conn, err := dial(c.nodes[n%2], looping); err == nil {
				conn.Close()
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	c.run("group add sites site")
	acked, _ := load{backlog.topic, 1, 10}.start(t, c.nodes[0], "bridge")

	c.prints(t, "top --by readings", `CONNECTS/S.*\nbridge .* site\n`)
	c.prints(t, "top --by connections", `CONNECTS/S.*\n`+looping)
	c.prints(t, "trace", `readings: bridge .*\n.*\n  connections: `+looping+`.*\n  connections by address: 127.0.0.1`)
	eventually(t, "the console ranks the loop first", func() bool {
		_, ranking, _ := strings.Cut(c.page(t, "/clients?by=connections"), "Busiest clients")
		before, _, found := strings.Cut(ranking, "&lt;b&gt;plug/7")
		return found && !strings.Contains(before, "bridge")
	})

	c.run("clients limit --group sites --readings 80")
	eventually(t, "the gateway keeps to its limit", func() bool {
		rate := c.readingsOf(t, "bridge")
		return rate > 0 && rate < 100
	})
	c.run("clients limit --group sites --remove")
	limited := acked.Load()
	eventually(t, "the same connection is fast again", func() bool { return acked.Load() > limited+5000 })

	c.run("clients block " + looping + " --reason crash-loop")
	for _, node := range c.nodes {
		if _, err := dial(node, looping); !errors.Is(err, mqtt.Refusal(5)) {
			t.Errorf("%s: got %v, want the refusal 5", node.ID, err)
		}
	}
	c.prints(t, "clients refusals "+looping, "blocked by an operator until")
	c.prints(t, "clients restraints", "client "+looping+" .*crash-loop")
	c.prints(t, "audit list --json", "block.*client-_b_plug_7")
	c.run("clients block " + looping + " --remove")
	if _, err := c.sluice("clients block --address 0.0.0.0/0"); err == nil || !strings.Contains(err.Error(), "large network") {
		t.Errorf("blocking everybody: got %v, want a request for confirmation", err)
	}

	c.run("clients block --address 127.0.0.1 --for 2s")
	eventually(t, "the block ends by itself", func() bool {
		conn, err := dial(c.nodes[0], looping)
		return err == nil && conn.Close() == nil
	})
}
