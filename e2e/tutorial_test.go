package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	// tutorialHome is the reader's clone in the output that the page shows.
	tutorialHome = "/home/you/sluice"
	// tutorialPatience bounds each step. The slowest one waits a few seconds until a node is declared dead.
	tutorialPatience = 40 * time.Second
)

var (
	// tutorialPorts are those of MQTT and HTTP on each node, and that of the webhook.
	tutorialPorts = []string{"1883", "1884", "1885", "8080", "8081", "8082", "9000"}
	tutorialBlock = regexp.MustCompile("(?ms)^(?:<!-- (?:terminal: (\\w+)|(repeat)) -->\n)?```(\\w*)\n(.*?)^```$")

	// tutorialVariables match the parts of the output that differ between runs.
	tutorialVariables = []*regexp.Regexp{
		regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`),
		regexp.MustCompile(`\b\d+-\d+-r\d+\b|\btest-\d+|\bpid \d+`),
		regexp.MustCompile(`(?m)^sluice \S+:`),
		// Any node may be the one that sends notifications, and their links name it.
		regexp.MustCompile(`the test from node n\d|:\d+/(alerts/|notifications)`),
	}
)

// tutorialStep is a command of the page, output that a terminal shows, or both.
type tutorialStep struct {
	terminal string // empty for the terminal in which commands run to their end
	repeat   bool
	command  string
	output   string
}

// tutorial is the reader's machine.
type tutorial struct {
	t         *testing.T
	dir       string
	environ   []string
	terminals map[string]*syncBuffer
}

func TestTheTutorialPrintsWhatItShows(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"make", "mosquitto_pub", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			testenv.Missing(t, "the tutorial needs %s: %v", program, err)
		}
	}
	port, err := devcluster.FreePorts(len(tutorialPorts))
	if err != nil {
		t.Fatal(err)
	}
	api := fmt.Sprintf("http://127.0.0.1:%d", port+3)
	reader := newTutorial(t,
		fmt.Sprintf("MQTT_PORT=%d", port),
		fmt.Sprintf("HTTP_PORT=%d", port+3),
		"SLUICE_API="+api,
	)
	for _, step := range readTutorial(t, port) {
		if strings.HasPrefix(step.command, "kill ") {
			awaitThreeVoters(t, api)
		}
		reader.follow(step)
	}
	if alerts := reader.terminals["alerts"]; alerts == nil || !strings.Contains(alerts.String(), "RESOLVED freezer-1") {
		t.Error("the tutorial does not lead to a delivered and resolved alert")
	}
}

// readTutorial returns the steps of the page, with consecutive ports from firstPort in place of the page's own.
func readTutorial(t *testing.T, firstPort int) []tutorialStep {
	t.Helper()
	page, err := os.ReadFile("../docs/getting-started/quickstart.md")
	if err != nil {
		t.Fatal(err)
	}
	text := string(page)
	for i, port := range tutorialPorts {
		text = regexp.MustCompile(`\b`+port+`\b`).ReplaceAllString(text, strconv.Itoa(firstPort+i))
	}
	var steps []tutorialStep
	for _, match := range tutorialBlock.FindAllStringSubmatch(text, -1) {
		step := tutorialStep{terminal: match[1], repeat: match[2] != ""}
		language := match[3]
		body := match[4]
		switch {
		case language == "sh":
			step.command = body
			steps = append(steps, step)
		case language == "text" && step.terminal != "":
			step.output = body
			steps = append(steps, step)
		case language == "text" && len(steps) > 0 && steps[len(steps)-1].output == "":
			steps[len(steps)-1].output = body
		default:
			t.Fatalf("this block is neither a command nor its output:\n%s", match[0])
		}
	}
	return steps
}

// newTutorial prepares a directory that looks like a clone after its first build.
func newTutorial(t *testing.T, environ ...string) *tutorial {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("..")
	for _, name := range []string{"Makefile", "deploy", "examples", "internal"} {
		err = errors.Join(err, os.Symlink(filepath.Join(root, name), filepath.Join(dir, name)))
	}
	// Every shard costs CPU time, and the page shows nothing that depends on their number.
	wrapper := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != dev ] || set -- \"$@\" --shards 3\nexec '%s' \"$@\"\n", binary)
	err = errors.Join(err, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "bin/sluice"), []byte(wrapper), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	environ = append(environ,
		"GO=true", // makes the build do nothing
		"MAKEFLAGS=",
		"MAKELEVEL=",
		"DATA=data/dev",
		"SIMULATE=2",
		"SLUICE_WAL_SEGMENT_MIB=4",
	)
	return &tutorial{
		t:         t,
		dir:       dir,
		environ:   append(os.Environ(), environ...),
		terminals: map[string]*syncBuffer{},
	}
}

// awaitThreeVoters waits until the meta group tolerates the loss of a node. A reader takes longer than that to get there.
func awaitThreeVoters(t *testing.T, api string) {
	t.Helper()
	cl, err := client.New(client.Config{URL: api})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	testenv.Eventually(t, "the meta group has three voters", func() error {
		metrics, err := devcluster.Metrics(t.Context(), cl)
		if err != nil {
			return err
		}
		return testenv.Expect(metrics["sluice_meta_voters"] >= 3)
	}, tutorialPatience)
}

func (r *tutorial) follow(step tutorialStep) {
	r.t.Helper()
	want := r.normalize(step.output)
	switch {
	case step.terminal == "":
		r.expect(step, step.repeat, func() (string, bool) {
			output, err := r.run(step.command)
			if err != nil {
				return output + err.Error(), false
			}
			return output, r.normalize(output) == want
		})
	case step.command != "":
		r.open(step.terminal, step.command)
	case r.terminals[step.terminal] == nil:
		r.t.Fatalf("no command runs in the terminal %q", step.terminal)
	default:
		r.expect(step, true, func() (string, bool) {
			output := r.terminals[step.terminal].String()
			return output, strings.Contains(r.normalize(output), want)
		})
	}
}

// expect fails the test unless observe reports a match, either at once or, with repeat, within tutorialPatience.
func (r *tutorial) expect(step tutorialStep, repeat bool, observe func() (output string, matches bool)) {
	r.t.Helper()
	deadline := time.Now().Add(tutorialPatience)
	retry := time.NewTicker(250 * time.Millisecond)
	defer retry.Stop()
	for {
		output, matches := observe()
		if matches {
			return
		}
		if !repeat || time.Now().After(deadline) {
			testcluster.KeepLogs(r.t, filepath.Join(r.dir, "data/dev"))
			r.t.Fatalf("%s%s\nprinted:\n%s\nbut the page shows:\n%s", step.terminal, step.command, output, step.output)
		}
		<-retry.C
	}
}

// shell returns a command with its own process group, so that a signal reaches its children as Ctrl-C does.
func (r *tutorial) shell(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = r.dir
	cmd.Env = r.environ
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = tutorialPatience
	return cmd
}

// run returns the output of a command. What the command leaves in the background is killed at the end of the test.
func (r *tutorial) run(script string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), tutorialPatience)
	defer cancel()
	cmd := r.shell(ctx, script)
	output, err := cmd.CombinedOutput()
	if cmd.Process != nil && strings.Contains(script, "&\n") {
		r.t.Cleanup(func() {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if the process has already exited
		})
	}
	return string(output), err
}

// open starts a command in a terminal of its own, and presses Ctrl-C there at the end of the test.
func (r *tutorial) open(terminal, script string) {
	r.t.Helper()
	output := &syncBuffer{}
	cmd := r.shell(r.t.Context(), script)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.Cancel = func() error {
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
	}
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.terminals[terminal] = output
	r.t.Cleanup(func() {
		_ = cmd.Wait() // always reports the interruption
	})
}

// normalize masks what differs between runs, including the width of columns.
func (r *tutorial) normalize(output string) string {
	output = strings.ReplaceAll(output, binary, tutorialHome+"/bin/sluice")
	output = strings.ReplaceAll(output, r.dir, tutorialHome)
	for _, variable := range tutorialVariables {
		output = variable.ReplaceAllString(output, "*")
	}
	var lines strings.Builder
	for line := range strings.Lines(output) {
		lines.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return lines.String()
}
