package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// userShell is the shell of an administrator, into which commands are pasted.
type userShell struct {
	t    *testing.T
	node *devcluster.Node
	dir  string
	env  []string
}

// closeForUser closes a cluster, and returns a shell with an admin token.
func closeForUser(t *testing.T, n *devcluster.Node) *userShell {
	t.Helper()
	// Debian's Python has Debian's packages.
	s := &userShell{t: t, node: n, dir: t.TempDir(), env: []string{"PATH=/usr/bin:" + os.Getenv("PATH"), "SLUICE_API=" + n.URL(), "SLUICE_API_CA=" + n.CA}}
	if out, err := s.try("command -v mosquitto_pub curl && python3 -c 'import paho.mqtt'"); err != nil {
		testenv.Missing(t, "mosquitto-clients, curl or python3-paho-mqtt is not installed: make test-deps installs them: %s", out)
	}
	token := runAsOwner(t, n, "token", "create", "newcomer", "--role", "admin")
	s.env = append(s.env, "SLUICE_TOKEN="+strings.TrimSpace(token))
	s.run("sluice cluster security close --confirm", "the cluster is closed")
	return s
}

func (s *userShell) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", `sluice() { "$0" "$@"; }`+"\n"+script, binary)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

func (s *userShell) try(script string) (string, error) {
	out, err := s.command(script).CombinedOutput()
	return string(out), err
}

func (s *userShell) run(script string, want ...string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatalf("%s\n%v:\n%s", script, err, out)
	}
	wants(s.t, script, out, want...)
	return out
}

// await repeats a command until it prints a text.
func (s *userShell) await(script, want string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprintf("%s prints %q", script, want), func() error {
		if out, _ := s.try(script); !strings.Contains(out, want) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
}

// connectBackend connects a client whose ID differs from its login, and keeps it connected.
func (s *userShell) connectBackend() {
	s.t.Helper()
	s.run("echo correct-horse | sluice device register backend --password-file -", "backend has password-")
	host, port, _ := strings.Cut(s.node.MQTT, ":")
	cmd := exec.CommandContext(s.t.Context(), "mosquitto_sub", "-h", host, "-p", port, "--cafile", s.node.CA, "-V", "5",
		"-u", "backend", "-P", "correct-horse", "-i", "worker-1", "-t", "devices/backend/#")
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cmd.Wait() })
	s.await("sluice clients list --connected --count", "1\n")
}

func oneSecureNode(o *devcluster.Options) {
	o.Nodes = 1
	o.Shards = 1
	o.Secure = true
}

// TestEverydayTasksOnTheCommandLine performs the eight tasks of a new user on a closed cluster.
func TestEverydayTasksOnTheCommandLine(t *testing.T) {
	t.Parallel()
	s := closeForUser(t, testcluster.Start(t, oneSecureNode).Nodes()[0])
	addDeviceByCommand(s)
	watchAndPublishByCommand(s)
	explainSilenceByCommand(s)
	alertByCommand(s)
	shareDashboardByCommand(s)
	disconnectByCommand(s)
	checkHealthByCommand(s)
}

// addDeviceByCommand runs every example as it is printed.
func addDeviceByCommand(s *userShell) {
	token := s.run("sluice device register pump-7 --token 2>guide")
	guide := s.run("cat guide", "devices/pump-7/telemetry", "with TLS", "mosquitto_pub", "curl", "paho")
	if !regexp.MustCompile(`^sdt_\S+\n$`).MatchString(token) || strings.Contains(guide, "sdt_") {
		s.t.Fatalf("want only the token on standard output, and no token on standard error:\n%s\n%s", token, guide)
	}
	s.run("export DEVICE_SECRET=" + token + guide[strings.Index(guide, "\n#"):strings.Index(guide, "token (not shown")])
	s.await("sluice query pump-7 | grep -c 21.5", "3\n")

	for _, c := range []struct{ device, secret, flag string }{
		{"a:b@c=~d", `$(sluice device register a:b@c=~d --token)`, ""},
		{"meter", `'it is "$x" \ !'; printf %s "$DEVICE_SECRET" | sluice device register meter --password-file -`, "--password"},
	} {
		s.run(fmt.Sprintf(`export DEVICE_SECRET=%s
			for client in mosquitto curl python; do rm sluice-ca.pem; sluice device connect %s %s --client $client | sh -e; done`, c.secret, c.device, c.flag))
		s.await("sluice query "+c.device+" | grep -c 21.5", "3\n")
	}
}

func watchAndPublishByCommand(s *userShell) {
	s.run("sluice pub hall/lamp ON --retain", "no mapping")
	var out syncBuffer
	sub := s.command(`exec "$0" sub --count 2`)
	sub.Stdout = &out
	sub.Stderr = &out
	if err := sub.Start(); err != nil {
		s.t.Fatal(err)
	}
	testenv.Eventually(s.t, "sub shows the retained message", func() bool { return strings.Contains(out.String(), "retained  hall/lamp") })
	s.run(`sluice pub devices/pump-7/telemetry '{"sensors":{"rpm":1450}}'`, "readings of pump-7: rpm=1450")
	if err := sub.Wait(); err != nil {
		s.t.Errorf("sub: %v", err)
	}
	wants(s.t, "sub", out.String(), "from user/newcomer", `{"sensors":{"rpm":1450}}`, "readings of pump-7: rpm=1450")
	s.await("sluice audit list", "publish-message")
}

func explainSilenceByCommand(s *userShell) {
	s.run("sluice device register fan --token")
	if out, err := s.try("sluice device connect fan --client mosquitto | DEVICE_SECRET=wrong sh"); err == nil {
		s.t.Errorf("a wrong token is accepted: %s", out)
	}
	s.await("sluice trace fan", "login")
}

func alertByCommand(s *userShell) {
	var delivered syncBuffer
	hook := testenv.NewServer(s.t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { io.Copy(&delivered, r.Body) }))
	s.run("sluice notify set webhook on-call --group-wait 1s --to " + hook.URL)
	s.run("sluice rule set overspeed 'rpm > 3000'")
	s.run(`sluice pub devices/pump-7/telemetry '{"sensors":{"rpm":3500}}'`)
	s.await("sluice alert list --open", "overspeed")
	testenv.Eventually(s.t, "the receiver gets the alert", func() bool { return strings.Contains(delivered.String(), "overspeed") })
}

func shareDashboardByCommand(s *userShell) {
	s.run("echo '{kind: dashboard, name: plant, spec: {panels: [{title: Pump speed, sensors: [rpm]}]}}' | sluice apply -f -")
	s.run(`curl -s --cacert "$SLUICE_API_CA" -H "Authorization: Bearer $(sluice token create colleague --role viewer)" "$SLUICE_API/dashboards/plant"`, "Pump speed")
}

func disconnectByCommand(s *userShell) {
	s.connectBackend()
	if out := s.run("sluice clients list --connected"); !regexp.MustCompile(`USER\n.* backend\n`).MatchString(out) {
		s.t.Errorf("the list has no user name:\n%s", out)
	}
	s.run("sluice clients disconnect worker-1", "worker-1 disconnected")
}

func checkHealthByCommand(s *userShell) {
	s.run("sluice status", "n0", "alive")
	s.run("sluice nodes usage", "n0", "memory", "disk")
}

// TestConsoleEverydayTasks performs the same tasks in a browser. It pastes into a shell what the browser has copied.
func TestConsoleEverydayTasks(t *testing.T) {
	t.Parallel()
	cc := startConsole(t, oneSecureNode)
	s := closeForUser(t, cc.Nodes()[0])
	cc.browse(t, "everyday.mjs", func(request string) {
		verb, quoted, _ := strings.Cut(request, " ")
		var script string
		json.Unmarshal([]byte(quoted), &script)
		switch verb {
		case "backend":
			s.connectBackend()
		case "paste":
			s.run(script)
		case "fail":
			if out, err := s.try(script); err == nil {
				t.Errorf("%s succeeds: %s", script, out)
			}
		}
	})
}
