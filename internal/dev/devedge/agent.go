package devedge

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/child"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// Package is the import path of the agent's main package.
const Package = "github.com/sluice-iot/sluice/cmd/sluice-edge"

const startTimeout = 2 * time.Minute

// Agent is one gateway. It is not safe for concurrent use.
type Agent struct {
	Command           []string // the binary, after an emulator if it needs one
	Environ           []string // added to that of this process
	Data, Config, Log string   // paths
	MQTT, HTTP        string   // local addresses

	// Process is the latest one.
	Process *os.Process
	exited  chan error
}

// Status has the main fields of `sluice-edge status --json`.
type Status struct {
	edgeproto.Status
	Connected          bool      `json:"connected"`
	Error              string    `json:"error"`
	CertificateExpires time.Time `json:"certificate_expires"`
}

// New returns an agent with its files in dir, and with the configuration of Configure("").
func New(dir string, command ...string) (*Agent, error) {
	port, err := devcluster.FreePorts(2)
	if err != nil {
		return nil, err
	}
	a := &Agent{
		Command: command, Data: filepath.Join(dir, "data"), Config: filepath.Join(dir, "edge.yaml"), Log: filepath.Join(dir, "edge.log"),
		MQTT: fmt.Sprintf("127.0.0.1:%d", port), HTTP: fmt.Sprintf("127.0.0.1:%d", port+1),
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return a, a.Configure("")
}

// Configure writes the configuration file. Sections that yaml lacks get open loopback listeners and a quick uplink.
func (a *Agent) Configure(yaml string) error {
	for _, section := range [][2]string{
		{"mqtt:", `{listen: "` + a.MQTT + `"}`},
		{"http:", `{listen: "` + a.HTTP + `"}`},
		{"clients:", `[{anonymous: true, devices: ["*"], topics: ["#"]}]`},
		{"uplink:", `{batch_interval: 100ms, max_backoff: 500ms}`},
	} {
		if !strings.Contains("\n"+yaml, "\n"+section[0]) {
			yaml += "\n" + section[0] + " " + section[1]
		}
	}
	return os.WriteFile(a.Config, []byte(yaml+"\n"), 0o600)
}

func (a *Agent) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, a.Command[0], slices.Concat(a.Command[1:], args)...)
	cmd.Env = append(os.Environ(), a.Environ...)
	return cmd
}

// Exec runs a command of sluice-edge, and returns its output.
func (a *Agent) Exec(ctx context.Context, args ...string) (string, error) {
	out, err := a.command(ctx, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("sluice-edge %s: %w: %s", args[0], err, out)
	}
	return string(out), err
}

// Enroll runs `sluice-edge enroll`.
func (a *Agent) Enroll(ctx context.Context, e v1.SiteEnrollment, flags ...string) error {
	_, err := a.Exec(ctx, append([]string{"enroll", "--data", a.Data, "--cluster", e.Cluster, "--code", e.Code, "--ca-sha256", e.CASHA256}, flags...)...)
	return err
}

// Start runs the agent until Stop or Kill, and returns when it accepts clients.
func (a *Agent) Start(ctx context.Context) error {
	log, err := os.OpenFile(a.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := a.command(context.WithoutCancel(ctx), "run", "--data", a.Data, "--config", a.Config)
	cmd.Stderr, cmd.SysProcAttr = log, child.Attributes()
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	a.Process, a.exited = cmd.Process, exited
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, err = a.Await(ctx, func(Status) bool { return true })
	return err
}

// Status runs `sluice-edge status`.
func (a *Agent) Status(ctx context.Context) (s Status, err error) {
	out, err := a.Exec(ctx, "status", "--data", a.Data, "--json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &s)
	}
	return s, err
}

// Drained reports whether the agent is connected and has no backlog.
func Drained(s Status) bool { return s.Connected && s.Backlog == 0 }

// Await polls until the status fulfills a condition.
func (a *Agent) Await(ctx context.Context, ok func(Status) bool) (last Status, err error) {
	for delay := time.Duration(0); len(a.exited) == 0 && retry.Wait(ctx, delay); delay = retry.Next(delay, 25*time.Millisecond, 400*time.Millisecond) {
		if s, err := a.Status(ctx); err == nil {
			if last = s; ok(s) {
				return s, nil
			}
		}
	}
	return last, fmt.Errorf("the agent exited or timed out with the status %+v; its log ends:\n%s", last, a.LogTail())
}

// LogTail returns the end of the agent's log.
func (a *Agent) LogTail() string {
	data, _ := os.ReadFile(a.Log) // missing before the first start
	return string(data[max(0, len(data)-4000):])
}

// Kill sends SIGKILL if the agent is running, and waits for it.
func (a *Agent) Kill() { _ = a.signal(syscall.SIGKILL) }

// Stop sends SIGTERM if the agent is running, and returns its exit status.
func (a *Agent) Stop() error { return a.signal(syscall.SIGTERM) }

func (a *Agent) signal(s os.Signal) error {
	exited := a.exited
	if a.exited = nil; exited == nil {
		return nil
	}
	_ = a.Process.Signal(s) // it may have exited
	defer time.AfterFunc(startTimeout, func() { _ = a.Process.Signal(syscall.SIGQUIT) }).Stop()
	return <-exited
}
