package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// What others wrote to talk to a broker, each client on a node of its own choice.

func TestPahoForPythonSeesOneBroker(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3" // Debian's, which has Debian's packages
	if exec.Command(python, "-c", "import paho.mqtt.client").Run() != nil {
		testenv.Missing(t, "python3-paho-mqtt is not installed: make test-deps installs it")
	}
	overNodes(t, python, "pahopython.py")
}

func TestMQTTjsSeesOneBroker(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("testdata/clients/node_modules/mqtt"); err != nil {
		testenv.Missing(t, "MQTT.js is not installed: make test-deps installs it")
	}
	overNodes(t, "node", "mqttjs.mjs")
}

// overNodes runs a program of testdata/clients with the MQTT ports of a cluster.
func overNodes(t *testing.T, interpreter, program string) {
	t.Helper()
	args := []string{program}
	nodes := testcluster.Start(t).Nodes()
	balanced(t, nodes[0]) // a change of leader may repeat a will
	for _, n := range nodes {
		_, port, _ := strings.Cut(n.MQTT, ":")
		args = append(args, port)
	}
	cmd := exec.CommandContext(t.Context(), interpreter, args...)
	cmd.Dir = "testdata/clients"
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	t.Logf("\n%s", out)
}
