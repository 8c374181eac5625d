package releasecheck

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

const (
	seed        = 1
	stepTimeout = 5 * time.Minute
	// setupFailed is the exit code of a step that could not establish its preconditions.
	setupFailed = 99
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// section is the text below a line "## NAME".
type section struct{ name, text string }

func readSections(t *testing.T, file string) (preamble string, sections []section) {
	text, err := os.ReadFile(file)
	must(t, err)
	parts := strings.Split(string(text), "\n## ")
	for _, part := range parts[1:] {
		name, body, _ := strings.Cut(part, "\n")
		sections = append(sections, section{name, strings.TrimSpace(body)})
	}
	return parts[0], sections
}

// installation is a cluster of one node, and the working directory of its steps.
type installation struct {
	node    *devcluster.Node
	target  string // the binary that an upgrade installs
	dir     string
	environ []string
}

func install(t *testing.T, opt devcluster.Options, began time.Time) *installation {
	opt.Nodes = 1
	opt.Zones = []string{"a"}
	opt.Shards = 3
	opt.FlushInterval = 2 * time.Second
	opt.Environ = []string{"SLUICE_WAL_SEGMENT_MIB=4", "SLUICE_STORE_RETENTION_DELAY=1s"}
	cluster := testcluster.StartWith(t, opt)
	_, port, err := net.SplitHostPort(cluster.Nodes()[0].MQTT)
	must(t, err)
	in := &installation{node: cluster.Nodes()[0], dir: t.TempDir()}
	in.environ = append(os.Environ(), "BINARY="+opt.Binary, "SLUICE_API="+in.node.URL(), "SLUICE_API_CA="+in.node.CA, "SLUICE_TOKEN=",
		"XDG_CONFIG_HOME="+in.dir, "TZ=UTC", "LC_ALL=C",
		fmt.Sprint("MQTT_PORT=", port), fmt.Sprint("START=", reference.Start), fmt.Sprint("BEGAN=", began.Unix()))
	return in
}

func (in *installation) awaitReady(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	must(t, in.node.WaitReady(ctx))
}

func compareNewClusters(t *testing.T, before, after release) map[string]string {
	began := time.Now()
	earlier := install(t, devcluster.Options{Binary: before.binary}, began)
	later := install(t, devcluster.Options{Binary: after.binary}, began)
	writeFleet(t, earlier.dir)
	writeFleet(t, later.dir)
	return runScenario(t, "testdata/scenario.sh", earlier, later, began)
}

func writeFleet(t *testing.T, dir string) {
	var messages, points []byte
	for d, m := range reference.New(2*reference.DevicesMin, seed).Arrivals() {
		if m.Tags == "" {
			messages = d.AppendJSON(messages, m)
		} else {
			points = d.AppendLines(points, m)
		}
	}
	must(t, os.WriteFile(filepath.Join(dir, "fleet.ndjson"), messages, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "fleet.lines"), points, 0o600))
}

type result struct {
	stdout, stderr string
	code           int // -1 if the step did not start or timed out
}

func (in *installation) run(ctx context.Context, script string) result {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir = in.dir
	cmd.Env = in.environ
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	stdout, err := cmd.Output()
	if err != nil {
		fmt.Fprintln(&stderr, err)
	}
	return result{string(stdout), stderr.String(), cmd.ProcessState.ExitCode()}
}

// runScenario returns the differences by step.
func runScenario(t *testing.T, file string, earlier, later *installation, began time.Time) map[string]string {
	library, _ := readSections(t, "testdata/lib.sh")
	preamble, steps := readSections(t, file)
	differences := map[string]string{}
	for _, step := range steps {
		started := time.Now()
		if step.name == restartStep {
			earlier.restart(t)
			later.restart(t)
		}
		script := library + preamble + "\n" + step.text
		done := make(chan result)
		go func() { done <- earlier.run(t.Context(), script) }()
		b := later.run(t.Context(), script)
		a := <-done
		// A step that fails with both binaries would compare nothing.
		if min(a.code, b.code) != 0 || a.code == setupFailed || b.code == setupFailed {
			t.Errorf("%s: the step did not run\nbefore: %s\nafter: %s", step.name, a.stderr, b.stderr)
			continue
		}
		t.Logf("%s: %d bytes in %.1f s", step.name, len(b.stdout), time.Since(started).Seconds())
		if os.Getenv("RELEASE_VERBOSE") != "" {
			t.Logf("%.3000s\n%.3000s", b.stdout, b.stderr)
		}
		if text := difference(a, b, began); text != "" {
			differences[step.name] = text
		}
	}
	return differences
}
