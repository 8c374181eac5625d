package e2e

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// wake connects a device without a clock, which numbers its packets from 1 and waits for each acknowledgement.
func wake(t *testing.T, n *devcluster.Node, device string, dup, disconnect bool, values ...int) {
	t.Helper()
	conn, err := tcp.Dial(t.Context(), nil, n.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	text := func(s string) string { return string([]byte{0, byte(len(s))}) + s }
	request := func(header byte, body string) {
		conn.Write(append([]byte{header, byte(len(body))}, body...))
		if _, err := io.ReadFull(conn, make([]byte, 4)); err != nil {
			t.Fatalf("%s: no response to packet %#x: %v", device, header, err)
		}
	}
	request(0x10, text("MQTT")+"\x04\x02\x00\x3c"+text(device))
	for i, value := range values {
		header := map[bool]byte{false: 0x32, true: 0x3a}[dup]
		request(header, fmt.Sprintf("%s\x00%c{\"sensors\":{\"leak\":%d}}", text("devices/"+device+"/telemetry"), i+1, value))
	}
	if disconnect {
		conn.Write([]byte{0xe0, 0})
	}
}

func TestResendsOfADeviceWithoutAClock(t *testing.T) {
	testcluster.Simulate(t, testResendsOfADeviceWithoutAClock)
}

func testResendsOfADeviceWithoutAClock(t *testing.T) {
	nodes := testcluster.Start(t).Nodes()
	stored := func(device string) string {
		var values []string
		for _, line := range strings.Split(strings.TrimSpace(succeeds(t, nodes[0], "export", device)), "\n")[1:] {
			values = append(values, strings.Split(line, ",")[3])
		}
		return strings.Join(values, " ")
	}
	wake(t, nodes[0], "cut-off", false, false, 1, 0)
	wake(t, nodes[1], "cut-off", true, false, 1, 0)
	wake(t, nodes[2], "cut-off", false, false, 0)
	wake(t, nodes[0], "cut-off", true, false, 1)
	if got := stored("cut-off"); got != "1 0 0 1" {
		t.Errorf("after lost acknowledgements and a lost publish, the device has %s, want 1 0 0 1", got)
	}

	// The shard learns of a DISCONNECT in the background, so further devices sleep longer on a busy machine.
	for sleep := 100 * time.Millisecond; ; sleep *= 2 {
		device := fmt.Sprint("orderly-", sleep.Milliseconds())
		wake(t, nodes[0], device, false, true, 1, 0)
		time.Sleep(sleep)
		wake(t, nodes[1], device, true, false, 1)
		wake(t, nodes[2], device, true, true, 1)
		if got := stored(device); got == "1 0 1" {
			break
		} else if got != "1 0" || sleep > 20*time.Second {
			t.Fatalf("after a DISCONNECT and a lost publish, the device has %s, want 1 0 1", got)
		}
	}
}
