//go:build deploy

package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// Shell is where commands run, and what they find in the environment beside the test's.
type Shell struct {
	Dir string
	Env []string
}

// Top runs commands at the top of the repository.
func Top(t *testing.T) Shell {
	t.Helper()
	dir, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return Shell{Dir: dir}
}

// Require ends a test that would use the machine's own engine and network.
func Require(t *testing.T) {
	t.Helper()
	if os.Getenv("ENGINE_WORK") == "" {
		t.Fatal("this test must run under deploy/test/engine/run.sh: use its target in deploy/packages.mk")
	}
}

// With adds variables.
func (s Shell) With(env ...string) Shell {
	return Shell{s.Dir, append(s.Env[:len(s.Env):len(s.Env)], env...)}
}

// Try returns standard output. An error has all that the command has written.
func (s Shell) Try(command ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	c := exec.Command(command[0], command[1:]...)
	c.Dir, c.Stdout, c.Stderr = s.Dir, &stdout, &stderr
	c.Env = append(append(c.Environ(), "MAKEFLAGS=", "MAKELEVEL="), s.Env...) // a make in here is not part of the one outside
	if err := c.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s%s", strings.Join(command, " "), err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// Run is Try for a command that has to succeed.
func (s Shell) Run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := s.Try(command...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Clone is a repository with what is committed, in which the test may commit and tag.
func (s Shell) Clone(t *testing.T) Shell {
	t.Helper()
	c := Shell{t.TempDir(), s.Env}.With("GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.net", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.net")
	s.Run(t, "git", "clone", "-q", "--no-tags", "--no-checkout", ".", c.Dir)
	c.Run(t, "git", "checkout", "-q", "-B", "main", s.Run(t, "git", "rev-parse", "HEAD"))
	return c
}

// Has fails unless text has all parts.
func Has(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is missing in:\n%s", part, text)
		}
	}
}

// patience is far beyond what anything takes on a busy machine: it only ends a test that would hang.
const patience = 4 * time.Minute

// Until waits for a condition.
func Until(t *testing.T, what string, condition func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(300 * time.Millisecond) {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// Equal is a condition.
func Equal[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// Healthy waits for three nodes in three zones, with all their replicas and no alarm.
func Healthy(t *testing.T, c *client.Client) {
	t.Helper()
	Until(t, "a healthy cluster", func() error {
		st, err := c.Status(t.Context())
		if err != nil {
			return err
		}
		if len(st.Nodes) != 3 || !st.ZoneSafe || HasAlarms(st.AlarmDetails) {
			return fmt.Errorf("%d nodes, zone safe: %v, alarms: %q", len(st.Nodes), st.ZoneSafe, st.Alarms)
		}
		return c.Ready(t.Context())
	})
}

// Fleet is devices that publish until Stop.
type Fleet struct {
	*simulate.Simulator
	cancel context.CancelFunc
	done   chan error
}

// Publish starts a fleet of a hundred messages a second.
func Publish(t *testing.T, brokers ...string) *Fleet {
	t.Helper()
	s, err := simulate.New(slog.New(slog.DiscardHandler), simulate.Config{
		Brokers: brokers, Devices: 30, Interval: 300 * time.Millisecond, FaultEvery: -1, DrainTimeout: patience,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	f := &Fleet{s, cancel, make(chan error, 1)}
	go func() { f.done <- s.Run(ctx) }()
	f.GoesOn(t)
	return f
}

// GoesOn waits for more acknowledgements.
func (f *Fleet) GoesOn(t *testing.T) {
	t.Helper()
	want := f.Stats().Acknowledged + 150
	Until(t, "acknowledgements", func() error { return Equal(min(f.Stats().Acknowledged, want), want) })
}

// Stop returns how many messages were published, after it has seen that all were acknowledged,
// and that the ledger has exactly these.
func (f *Fleet) Stop(t *testing.T, c *client.Client) int64 {
	t.Helper()
	f.cancel()
	err := <-f.done
	st := f.Stats()
	if err := errors.Join(err, Equal(st.Acknowledged, st.Published)); err != nil {
		t.Fatalf("acknowledged: %v: %+v", err, st)
	}
	Until(t, "messages in the ledger", func() error {
		l, err := c.Ledger(t.Context())
		return errors.Join(err, Equal(int64(l.Totals.Applied), st.Acknowledged))
	})
	t.Logf("%d messages acknowledged and in the ledger, %d of them sent again", st.Acknowledged, st.Resent)
	return st.Acknowledged
}

// HasAlarms ignores the alarm about a filling disk, because the disk is that of the machine that runs the test.
func HasAlarms(alarms []alarm.Alarm) bool {
	return slices.ContainsFunc(alarms, func(a alarm.Alarm) bool { return a.Code != alarm.DiskFilling })
}
