package migration

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/child"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const repository = "../.."

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a cluster and a Mosquitto, whose files are in dir.
type rig struct {
	t       *testing.T
	dir     string
	path    string // with sluice and Mosquitto
	nodes   []*devcluster.Node
	api     *client.Client
	old     string // address of Mosquitto
	stopOld func()
	environ []string // of scripts
	access  []string // variables that replace the address of the API
}

func newRig(t *testing.T, nodes int) *rig {
	testenv.Extended(t)
	tools, err := exec.Command(filepath.Join(repository, "deploy/tools.sh"), "stock", "release-check").Output()
	if err != nil {
		testenv.Missing(t, "deploy/tools.sh cannot install Mosquitto and Paho: %v", err)
	}
	binary := os.Getenv("MIGRATION_BINARY")
	if binary == "" {
		binary, err = testbin.Variant{}.Build()
		must(t, err)
	}
	r := &rig{t: t, dir: t.TempDir(), stopOld: func() {}}
	must(t, os.Symlink(binary, r.file("sluice")))
	r.path = r.dir + ":" + strings.TrimSpace(string(tools)) + ":" + os.Getenv("PATH")
	port, err := devcluster.FreePorts(1)
	must(t, err)
	r.old = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	r.nodes = testcluster.StartWith(t, devcluster.Options{
		Binary: binary, Dir: r.file("cluster"), Nodes: nodes, Zones: []string{"a", "b", "c"}, Shards: 3,
		Environ: []string{"SLUICE_WAL_SEGMENT_MIB=4"},
	}).Nodes()
	r.useNode(r.nodes[0])
	return r
}

func (r *rig) useNode(n *devcluster.Node) {
	var err error
	r.api, err = n.Client()
	must(r.t, err)
	r.t.Cleanup(r.api.Close)
}

func (r *rig) file(name string) string { return filepath.Join(r.dir, name) }

func (r *rig) write(name, text string) { must(r.t, os.WriteFile(r.file(name), []byte(text), 0o600)) }

func (r *rig) read(name string) string {
	text, err := os.ReadFile(r.file(name))
	must(r.t, err)
	return string(text)
}

func (r *rig) command(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "PATH="+r.path, "SLUICE_API=http://"+r.nodes[0].HTTP)
	cmd.Env = append(cmd.Env, r.environ...)
	cmd.Env = append(cmd.Env, r.access...)
	cmd.SysProcAttr = child.Attributes()
	return cmd
}

func (r *rig) try(script string) (string, error) {
	out, err := r.command(script).CombinedOutput()
	return string(out), err
}

func (r *rig) run(script string) string {
	r.t.Helper()
	out, err := r.try(script)
	if err != nil {
		r.t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return out
}

// spawn runs a program until the end of the test. It appends its output to a file.
func (r *rig) spawn(output, program string) *exec.Cmd {
	r.write(output, "")
	cmd := r.command(fmt.Sprintf("exec %s >>%s 2>&1", program, output))
	must(r.t, cmd.Start())
	r.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text := r.read(output); r.t.Failed() {
			r.t.Logf("%s ends:\n%s", output, text[max(0, len(text)-200):])
		}
	})
	return cmd
}

// startOld starts Mosquitto, or restarts it as a service manager does.
func (r *rig) startOld(lines ...string) {
	r.stopOld()
	_, port, _ := net.SplitHostPort(r.old)
	head := []string{"user root", "listener " + port + " 127.0.0.1"} // root keeps the current user
	r.write("mosquitto.conf", strings.Join(append(head, lines...), "\n")+"\n")
	cmd := r.spawn("mosquitto.log", "mosquitto -c mosquitto.conf")
	r.stopOld = func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	}
	testenv.Eventually(r.t, "Mosquitto runs", func() bool { return strings.Contains(r.read("mosquitto.log"), " running") }, 2*time.Minute)
}

// addUsers gives each user the password USER-secret, alternately with both hashes.
func (r *rig) addUsers(users ...string) {
	r.write("passwd", "")
	for i, user := range users {
		r.run(fmt.Sprintf("mosquitto_passwd -H %s -b passwd %s %[2]s-secret", []string{"sha512-pbkdf2", "sha512"}[i%2], user))
	}
}

// connect returns nil if the broker refuses the login.
func (r *rig) connect(address, clientID, user, password string, received func(*paho.Publish)) *paho.Client {
	conn, err := net.Dial("tcp", address)
	must(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	c := paho.NewClient(paho.ClientConfig{Conn: conn, PacketTimeout: time.Minute})
	c.AddOnPublishReceived(func(p paho.PublishReceived) (bool, error) {
		received(p.Packet)
		return true, nil
	})
	connack, err := c.Connect(r.t.Context(), &paho.Connect{
		ClientID: clientID, CleanStart: true, UsernameFlag: true, Username: user, PasswordFlag: true, Password: []byte(password),
	})
	if connack != nil && err != nil {
		return nil
	}
	must(r.t, err)
	return c
}

// values counts the stored readings of a series by value.
func (r *rig) values(device, sensor string) map[int]int {
	counts := map[int]int{}
	for reading, err := range r.api.Readings(r.t.Context(), client.ReadingsQuery{Device: device, Sensor: sensor}) {
		if err != nil {
			return nil // the device or its shard is not there yet
		}
		counts[int(reading.Value)]++
	}
	return counts
}
