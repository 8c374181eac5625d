package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// terminal is a shell in a tmux server of its own.
type terminal struct {
	t      *testing.T
	socket string
}

func openTerminal(t *testing.T) *terminal {
	if _, err := exec.LookPath("tmux"); err != nil {
		testenv.Missing(t, "tmux is not installed: make test-deps installs it")
	}
	dir, err := os.MkdirTemp("", "tmux") // the name of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	x := &terminal{t, filepath.Join(dir, "s")}
	t.Cleanup(func() { os.RemoveAll(dir) })
	x.tmux("new-session", "-d", "-x", "120", "-y", "40", "env", "LC_ALL=C", "HISTFILE=/dev/null", "PS1=$ ", "bash", "--norc", "--noprofile")
	t.Cleanup(func() { x.tmux("kill-server") })
	return x
}

func (x *terminal) tmux(args ...string) string {
	x.t.Helper()
	out, err := exec.Command("tmux", append([]string{"-S", x.socket, "-f", os.DevNull}, args...)...).CombinedOutput()
	if err != nil {
		x.t.Fatalf("tmux %v: %v: %s", args, err, out)
	}
	return string(out)
}

// shows waits until the screen matches, with . for any character of a line.
func (x *terminal) shows(pattern string) {
	x.t.Helper()
	want := regexp.MustCompile("(?m)" + pattern)
	for end := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		screen := x.tmux("capture-pane", "-p")
		if want.MatchString(screen) {
			return
		}
		if time.Now().After(end) {
			x.t.Fatalf("no %s in\n%s", pattern, screen)
		}
	}
}

func TestTopShowsTheClusterAndOutlivesItsNode(t *testing.T) {
	t.Parallel()
	x := openTerminal(t)
	c := testcluster.Start(t, withShards(4))
	nodes := c.Nodes()
	// Of every ten messages nine are of one device. All go to the second node, by HTTP; the third has an MQTT client.
	var load sync.WaitGroup
	stop, cl := make(chan struct{}), clientOf(t, nodes[1])
	end := sync.OnceFunc(func() { close(stop); load.Wait() })
	defer end()
	load.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-time.After(50 * time.Millisecond):
			}
			body := reading("calm", i, 20)
			for k := range 9 {
				body += reading("chatty", 9*i+k, 20)
			}
			cl.Publish(t.Context(), []byte(body), "") // what fails is not counted
		}
	})
	dialMQTT(t, nodes[2], mqttOptions{id: "idle", clean: true})

	var l v1.Live
	testenv.Eventually(t, "the node without clients knows the traffic of all", func() bool {
		l = v1.Live{}
		if err := json.Unmarshal([]byte(succeeds(t, nodes[0], "top", "--json")), &l); err != nil {
			t.Fatal(err)
		}
		return !l.Partial && l.Messages > 0 && len(l.Devices) == 2
	})
	var ofShards float64
	for _, s := range l.Shards {
		ofShards += s.Messages
	}
	if l.Nodes[1].Messages != l.Messages || math.Abs(ofShards-l.Messages) > 0.1 || l.Nodes[2].Clients != 1 ||
		l.Latency.P50 <= 0 || l.Latency.P50 > l.Latency.P99 || l.Latency.P99 > l.Latency.Max || l.Devices[0].ID != "chatty" || l.Devices[0].Node != "n1" {
		t.Errorf("got %+v with %+v", l, l.Latency)
	}
	piped := succeeds(t, nodes[0], "top", "-n", "2", "--interval", "200ms")
	if strings.Count(piped, "messages/s") != 2 || strings.Contains(piped, "\x1b") {
		t.Errorf("in a pipe:\n%s", piped)
	}
	fails(t, nodes[0], "use 200ms or more", "top", "--interval", "1ms")
	wants(t, "bad parameter", shadowHTTP(t, nodes[0], "GET", "/api/v1/live?devices=101", ""), "HTTP 400", "from 0 to 100")

	x.tmux("send-keys", fmt.Sprintf("before=$(stty -g); %s top --interval 200ms --api %s", binary, nodes[0].URL()), "Enter")
	x.shows(`answered by n0(?s:.*)^[1-9].* messages/s, ack p50 (?s:.*)^NODE .* LEFT\n(?s:.*)^SHARD (?s:.*)^DEVICE .*\nchatty .* n1 .*\ncalm `)
	x.tmux("resize-window", "-x", "40", "-y", "12")
	x.shows(`\Asluice top .*\n(.*\n){10}q quit.*>\n\z`)
	x.tmux("send-keys", "d")
	x.shows(`^chatty `)
	x.tmux("resize-window", "-x", "120", "-y", "40")
	x.tmux("send-keys", "o", "C-z")
	x.shows(`Stopped`)
	x.tmux("send-keys", "fg", "Enter")
	x.shows(`^NODE .* LEFT$`)

	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	x.shows(`answered by n[12](?s:.*)not counted: n0 is not responding(?s:.*)^n0 +a +dead +\?`)
	end()
	killAll(t, c)
	x.shows(`NO RESPONSE for \d+s`)
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	x.shows(`\Asluice top .* answered by n2`) // without a quorum
	x.tmux("send-keys", "q")
	x.shows(`^\$ fg\n.*\n\$$`)
	x.tmux("send-keys", `echo "exit $?, $([ "$before" = "$(stty -g)" ] && echo same) modes"`, "Enter")
	x.shows(`^exit 0, same modes`)
	if got := x.tmux("display-message", "-p", "#{alternate_on} #{cursor_flag} #{wrap_flag}"); got != "0 1 1\n" {
		t.Errorf("alternate screen, cursor and wrapping are left as %q", got)
	}
	killAll(t, c)
}
