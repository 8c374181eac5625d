//go:build deploy

package packages

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/deploy/test/engine"
)

// shipped is the beginning of the names of what make packages writes.
const shipped = "bin/dist/sluice-" + runtime.GOARCH

// machine is Debian 12 under its own systemd, in a container.
type machine struct {
	engine.Shell
	name, address string
}

var machines atomic.Int32

func boot(t *testing.T) *machine {
	t.Helper()
	engine.Require(t)
	n := machines.Add(1)
	m := &machine{engine.Top(t), fmt.Sprint("machine", n), fmt.Sprint("10.89.7.", 10+n)}
	if n == 1 {
		m.Run(t, "podman", "import", "-q", m.Run(t, "debian-root"), "localhost/debian:12")
		m.Run(t, "podman", "network", "create", "--disable-dns", "--subnet", "10.89.7.0/24", "machines")
	}
	// Without SYS_ADMIN systemd would leave the unit's sandbox out, and say nothing.
	m.Run(t, "podman", "run", "-d", "--name", m.name, "--network", "machines", "--ip", m.address, "--systemd=always",
		"--cap-add", "SYS_ADMIN,SYS_PTRACE,AUDIT_WRITE", "localhost/debian:12", "/sbin/init")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.try("journalctl --no-pager -n 30 -u sluice -u sluice-edge"))
		}
		m.Run(t, "podman", "rm", "-f", "-t", "0", m.name)
	})
	m.booted(t)
	return m
}

func (m *machine) booted(t *testing.T) {
	t.Helper()
	engine.Until(t, "the boot", func() error {
		_, err := m.try("systemctl is-active multi-user.target")
		return err
	})
}

// try runs a script as root. Standard input is closed, as in an unattended upgrade.
func (m *machine) try(script string) (string, error) {
	return m.Try("podman", "exec", m.name, "sh", "-ec", "exec 2>&1; "+script)
}

func (m *machine) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// refuses runs a script that has to fail, and to say why.
func (m *machine) refuses(t *testing.T, script, why string) {
	t.Helper()
	out, err := m.try(script)
	if err == nil {
		t.Fatalf("%s has succeeded: %s", script, out)
	}
	engine.Has(t, out, why)
}

func (m *machine) until(t *testing.T, script string) {
	t.Helper()
	engine.Until(t, script, func() error { _, err := m.try(script); return err })
}

func (m *machine) put(t *testing.T, from, to string) {
	t.Helper()
	m.Run(t, "podman", "cp", from, m.name+":"+to)
}

func (m *machine) pid(t *testing.T) string {
	t.Helper()
	return m.sh(t, "systemctl show -P MainPID sluice")
}

// commands are the blocks of shell under a heading of the manual.
func commands(t *testing.T, page, heading string) string {
	t.Helper()
	b, err := os.ReadFile("../../../docs/" + page)
	_, section, found := strings.Cut(string(b), "# "+heading+"\n")
	if err := errors.Join(err, engine.Equal(found, true)); err != nil {
		t.Fatalf("%s, %s: %v", page, heading, err)
	}
	section, _, _ = strings.Cut(section, "\n##")
	var script string
	for _, block := range strings.Split(section, "```sh\n")[1:] {
		block, _, _ = strings.Cut(block, "```")
		script += block
	}
	if script == "" {
		t.Fatalf("%s has no commands under %s", page, heading)
	}
	return script
}
