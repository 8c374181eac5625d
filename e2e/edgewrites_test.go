package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// silentWriter is a Modbus server whose registers all hold the number of writes, none of which it answers.
func silentWriter(t *testing.T, writes *atomic.Int32) string {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		for request := make([]byte, 12); ; {
			if _, err := io.ReadFull(conn, request); err != nil {
				return
			} else if request[7] != 3 {
				writes.Add(1)
				continue
			}
			reply := []byte{request[0], request[1], 0, 0, 0, 3 + 2*request[11], request[6], 3, 2 * request[11]}
			for range request[11] {
				reply = append(reply, 0, byte(writes.Load()))
			}
			_, _ = conn.Write(reply)
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String()
}

func TestEdgeCommissioningAndWrites(t *testing.T) {
	t.Parallel()
	line, plc := fieldbustest.Modbus(t, "../internal/edge/modbus", "tcp"), fieldbustest.OPCUA(t, "../internal/edge/opcua", t.TempDir())
	agent := newEdgeAgent(t)
	tool := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), agent.Command[0], args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(args, err)
		}
		return string(out)
	}
	wants(t, "read", tool("read", "--server", line.Ready[0], "--register", "40215"), "CDAB", " 21.52 ")
	browsed := tool("browse", "--server", plc.Ready[0], "--security-mode", "None", "--device", "plant-press")
	wants(t, "browse", browsed, `{name: Press_1_Speed, node: "nsu=urn:plant;s=Speed", unit: °C}`, "Press_1_Locked")

	var writes atomic.Int32
	const limits = ", write: {min: -50, max: 50}}"
	silent, c := silentWriter(t, &writes), testcluster.Start(t, edgeNode)
	n, s := c.Nodes()[0], startEdge(t, c, "plant", strings.ReplaceAll(browsed, "}", limits)+fmt.Sprintf(`modbus:
  - {address: %q, timeout: 30s, devices: [{device: plant-boiler, sensors: [{name: target, register: 40001, scale: 0.1%[3]s]}]}
  - {address: %[2]q, timeout: 30s, devices: [{device: plant-valve, sensors: [{name: target, register: 40001%[3]s]}]}
`, line.Ready[0], silent, limits))
	stored := func(device string) int { list, _ := readings(t.Context(), n, device); return len(list) }
	testenv.Eventually(t, "the press is connected", func() bool { return stored("plant-press") > 0 })
	result := func(id string) string {
		out, _, _ := try(t, "command", "show", id, "--wait", "2m", "--api", n.URL())
		return out
	}
	for i, step := range [][]string{
		{"boiler", "target", "40.5", "SUCCEEDED", `"previous":21.5`, `"value":40.5`},
		{"boiler", "target", "51", "REJECTED", "from -50 to 50"},
		{"press", "Press_1_Speed", "-7", "SUCCEEDED", `"value":-7`},
		{"press", "Press_1_Speed", "1.5", "FAILED", "NOT_WRITTEN"},
		{"press", "Press_1_Locked", "true", "NOT_WRITTEN", "BadNotWritable"},
	} {
		stdoutOf(t, n, "command", "send", "plant-"+step[0], fmt.Sprintf(`{"sensor":%q,"value":%s}`, step[1], step[2]), "--id", fmt.Sprint(i))
		wants(t, step[1], result(fmt.Sprint(i)), step[3:]...)
	}
	stdoutOf(t, n, "command", "send", "plant-valve", `{"sensor":"target","value":1}`, "--id", "crash")
	testenv.Eventually(t, "the valve is written", func() bool { return writes.Load() > 0 })
	s.Kill()
	s.must(s.Start(t.Context()))
	wants(t, "the interrupted write", result("crash"), "OUTCOME_UNKNOWN")

	list, file := []byte("Name;Register;Unit\n"), filepath.Join(t.TempDir(), "site")
	for i := range 5000 {
		list = fmt.Appendf(list, "Active energy of circuit %d;%d;kWh\n", i, 40001+i)
	}
	s.must(os.WriteFile(file, list, 0o600))
	s.must(os.WriteFile(file, []byte(tool("registers", "--file", file, "--server", silent, "--timeout", "30s", "--device", "plant-meter")), 0o600))
	s.await(func(st devedge.Status) bool { return st.Connected })
	wants(t, "5,000 points", stdoutOf(t, n, "gateway", "config", "set", "plant", file, "--wait"), "applied")
	testenv.Eventually(t, "the last points are stored", func() bool { return stored("plant-meter-5") >= 5000-4096 })
	if units := strings.Count(succeeds(t, n, "device", "attributes", "set", "plant-meter", "floor=2"), "kWh"); units != 1024 || writes.Load() != 1 {
		t.Errorf("%d units of 1024, and %d writes of 1", units, writes.Load())
	}
}
