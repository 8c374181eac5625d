//go:build deploy

package monitoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/promtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// drill is somebody who is paged, with a runbook and a shell.
type drill struct {
	*testing.T
	*watched
	page, alert string
	opt         devcluster.Options // for start
	machines    string             // a directory for each, see testdata/machine.sh
	env         []string
	commands    sync.Map // of machines, beside those of play: by their line, func(*devcluster.Node) (string, error)
	ran         map[string]bool
	others      []string // alerts that the runbook says are raised
	since       time.Time
}

func TestDrill(t *testing.T) {
	for page, alert := range alerts(t) {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			d := &drill{T: t, page: page, alert: alert, opt: devcluster.Options{Dir: t.TempDir()}, machines: t.TempDir(), ran: map[string]bool{}}
			drills[page](d)
			for heading := range sections(t, page) {
				if !d.ran[heading] {
					t.Errorf("the commands under %q were not run", heading)
				}
			}
			fired, err := d.prom.Judge(t.Context(), d.since, append(d.others, alert)...)
			must(t, err)
			t.Log("alerts:", fired)
		})
	}
}

// sections are the commands of a page by their heading.
func sections(t *testing.T, page string) map[string]string {
	out := map[string]string{}
	for section := range strings.SplitSeq(read(t, runbooks+page+".md"), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, block := range strings.Split(section, "```sh\n")[1:] {
			block, _, _ = strings.Cut(block, "```")
			out[heading] += block
		}
	}
	return out
}

// start returns when the cluster runs, and Prometheus has nothing to say of it.
func (d *drill) start() {
	d.Helper()
	d.watched = watch(d.T, d.opt, promtest.Speed)
	bin := d.TempDir()
	script, err := filepath.Abs("testdata/machine.sh")
	must(d.T, err)
	for _, name := range []string{"ssh", "scp", "sudo", "systemctl", "journalctl", "dpkg", "chronyc"} {
		must(d.T, os.Symlink(script, filepath.Join(bin, name)))
	}
	must(d.T, os.Symlink(program(d.T, "v1"), bin+"/sluice"))
	var hosts, urls []string
	for i, n := range d.nodes {
		hosts, urls = append(hosts, host(n)), append(urls, n.URL())
		dir, prefix := filepath.Join(d.machines, host(n)), "env"
		if d.opt.Hosts != nil {
			prefix = strings.Join(d.opt.Prefix(i), "\n")
		}
		must(d.T, errors.Join(os.MkdirAll(dir, 0o750), os.Symlink(n.Data, dir+"/data"), os.WriteFile(dir+"/prefix", []byte(prefix+"\n"), 0o600)))
	}
	control := httptest.NewServer(http.HandlerFunc(d.serve))
	d.Cleanup(control.Close)
	d.export("PATH="+bin+":"+os.Getenv("PATH"), "HOME="+d.TempDir(), "no_proxy=*", "MACHINES="+d.machines, "CONTROL="+control.URL,
		"SLUICE_API="+strings.Join(urls, ","), "PROMETHEUS="+d.prom.URL, "HOSTS="+strings.Join(hosts, " "))
	must(d.T, d.prom.AwaitQuiet(d.Context(), len(d.nodes)))
	d.since = time.Now()
}

func host(n *devcluster.Node) string {
	h, _, _ := net.SplitHostPort(n.HTTP)
	return h
}

func (d *drill) export(env ...string) { d.env = append(d.env, env...) }

// on says what a command does on a machine.
func (d *drill) on(line string, do func(*devcluster.Node) (string, error)) {
	d.commands.Store(line, do)
}

func (d *drill) serve(w http.ResponseWriter, r *http.Request) {
	line, _ := io.ReadAll(r.Body)
	out, err := d.play(d.nodes[slices.IndexFunc(d.nodes, func(n *devcluster.Node) bool { return "/"+host(n) == r.URL.Path })], string(line))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
	io.WriteString(w, out)
}

// play is systemd of a machine. A command that it does not know fails the test.
func (d *drill) play(n *devcluster.Node, line string) (string, error) {
	if do, ok := d.commands.Load(line); ok {
		return do.(func(*devcluster.Node) (string, error))(n)
	}
	if count, ok := strings.CutPrefix(line, "journalctl -u sluice -n "); ok {
		lines, err := strconv.Atoi(count)
		return tail(n, lines), err
	}
	switch line {
	case "systemctl status sluice":
		return fmt.Sprintln("running:", n.Running()), nil
	case "systemctl restart sluice":
		return "", errors.Join(n.Terminate(), n.Start())
	case "systemctl disable --now sluice":
		_ = n.Terminate() // one that was evicted ends with an error
		return "", nil
	case "journalctl -k -p warning -n 30":
		return "-- No entries --\n", nil
	}
	d.Errorf("the machine of %s does not know %q", n.ID, line)
	return "", errors.ErrUnsupported
}

func (d *drill) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(d.Context(), 2*patience)
	defer cancel()
	c := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script+"\nexit") // also with the status of a list of &&
	c.Dir, c.Env, c.WaitDelay = d.TempDir(), d.env, time.Second
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// run runs a section of the runbook, whose output has to contain some texts.
func (d *drill) run(heading string, want ...string) {
	d.Helper()
	script := sections(d.T, d.page)[heading]
	if script == "" {
		d.Fatalf("there are no commands under %q", heading)
	}
	if strings.Contains(script, `"$HOST"`) || strings.Contains(script, "NODE_API") {
		script = sections(d.T, "README")["Find the node"] + script
	}
	out, err := d.try(script)
	must(d.T, err)
	d.Logf("%s\n%s", heading, out)
	for _, text := range want {
		if !strings.Contains(out, text) {
			d.Errorf("%s does not say %q", heading, text)
		}
	}
	d.ran[heading] = true
}

// paged waits for the alert, with some labels, and takes NODE and ZONE from it.
func (d *drill) paged(labels string) {
	d.Helper()
	expr := fmt.Sprintf(`last_over_time(ALERTS{alertname=%q, alertstate="firing", %s}[5s])`, d.alert, labels)
	testenv.Eventually(d.T, "the check passes", func() error {
		found, err := d.prom.Query(d.Context(), expr)
		if len(found) == 0 {
			all, _ := d.prom.Query(d.Context(), "ALERTS")
			return cmp.Or(err, fmt.Errorf("no %s, but %v", expr, all))
		}
		d.Logf("fires: %v", found)
		d.export("NODE="+string(found[0].Metric["node"]), "ZONE="+string(found[0].Metric["zone"]))
		return nil
	})
}

// remedy runs a section while an alert fires. Then no alert is left for five seconds, with so many nodes, and devices are served.
func (d *drill) remedy(heading string, nodes int, want ...string) {
	d.Helper()
	must(d.T, d.prom.Await(d.Context(), `ALERTS{alertstate="firing"}`))
	d.run(heading, want...)
	must(d.T, d.prom.Await(d.Context(), fmt.Sprintf("cluster:sluice_node_scraped:count == %d unless on () last_over_time(ALERTS[5s])", nodes)))
	before := d.fleet.Stats().Acknowledged
	testenv.Eventually(d.T, "the check passes", func() error {
		if now := d.fleet.Stats(); now.Acknowledged == before {
			return fmt.Errorf("devices get no acknowledgements: %+v", now)
		}
		return nil
	})
}

func (d *drill) kill(nodes ...int) {
	d.Helper()
	for _, i := range nodes {
		must(d.T, d.nodes[i].Kill())
	}
}
