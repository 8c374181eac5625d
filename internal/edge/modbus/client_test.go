package modbus

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

func newClient(t *testing.T, config string, args ...any) (*Client, *fieldbustest.Intake) {
	t.Helper()
	in := new(fieldbustest.Intake)
	c, err := New(slog.New(slog.NewTextHandler(t.Output(), nil)), parse[Config](t, fmt.Sprintf(config, args...)), "", in)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.line.close)
	return c, in
}

func newRelay(t *testing.T, s *fieldbustest.Server, each func() relay.Send) *relay.Relay {
	r := &relay.Relay{Target: s.Ready[0], Each: each}
	if err := r.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// pollNow polls a client that is not running.
func pollNow(t *testing.T, c *Client) {
	c.restartAt(time.Now())
	c.pollDue(t.Context())
}

func wantSeries(t *testing.T, in *fieldbustest.Intake, name string, want ...string) {
	t.Helper()
	if got := in.Series(name); !slices.Equal(got, want) {
		t.Errorf("%s is %q, want %q", name, got, want)
	}
}

func TestReadsPymodbus(t *testing.T) {
	config := `
address: %s://%s
timeout: 30s
devices:
- {device: second, unit_id: 2, sensors: [{name: n, register: 400001}]}
- device: d
  sensors:
  - {name: temperature, register: 40001, scale: 0.1, unit: °C}
  - {name: bit1, table: holding, address: 1, bit: 1}
  - {name: bit2, table: holding, address: "0x1", bit: 2}
  - {name: state, table: holding, address: "0010", type: string, length: 3}
  - {name: input, register: 30001}
  - {name: coil8, register: "00009"}
  - {name: coil9, register: "00010"}
  - {name: discrete, register: 10001}
`
	want := map[string]string{
		"second/n": "2", "d/temperature": "21.5", "d#temperature.unit": "°C", "d/bit1": "false", "d/bit2": "true",
		"d/state": `"OFF"`, "d/input": "7", "d/coil8": "false", "d/coil9": "true", "d/discrete": "true",
	}
	for i, order := range []string{"ABCD", "CDAB", "BADC", "DCBA"} {
		config += fmt.Sprintf("- device: %s\n  byte_order: %[1]s\n  sensors:\n", order)
		address := 100 * (i + 1)
		for _, pair := range strings.Fields(`int16=-1234 uint16=54321 int32=-123456789 uint32=4000000001 int64=-1234567890123456
			uint64=1234567890123456 float32=21.52 float64=3.141592653589793`) {
			name, value, _ := strings.Cut(pair, "=")
			config += fmt.Sprintf("  - {name: %s, type: %[1]s, table: holding, address: %d}\n", name, address)
			want[order+"/"+name] = value
			address += dataTypes[name].size
		}
	}
	for _, scheme := range []string{"tcp", "rtuovertcp", "rtu"} {
		t.Run(scheme, func(t *testing.T) {
			s := fieldbustest.Modbus(t, ".", scheme, filepath.Join(t.TempDir(), "tty"))
			c, in := newClient(t, config, scheme, s.Ready[0])
			pollNow(t, c)
			for name, value := range want {
				wantSeries(t, in, name, value)
			}
			fieldbustest.AwaitResolved(t, c, "")
		})
	}
}

func TestIllegalAddressFailsOnlyItsSensor(t *testing.T) {
	s := fieldbustest.Modbus(t, ".", "tcp")
	c, in := newClient(t, `{address: "%s", timeout: 30s, devices: [{device: d, sensors: [
  {name: a, register: 40002}, {name: hole, register: 40003}, {name: b, register: 40004},
  {name: none, register: 40005, type: int16, invalid: -32768}, {name: confused, table: holding, address: 40001}]}]}`, s.Ready[0])
	pollNow(t, c)
	pollNow(t, c)
	fieldbustest.AwaitProblems(t, c, "d/hole: read holding address 2: illegal data address", `write "register: 40001"`, "d/none: the device reports")
	s.Do(t, "set", 2, 22)
	pollNow(t, c)
	wantSeries(t, in, "d/a", "4", "4", "4")
	wantSeries(t, in, "d/b", "33", "33", "33")
	wantSeries(t, in, "d/hole", "0 bad", "22")
	wantSeries(t, in, "d/none", "0 bad")
	fieldbustest.AwaitResolved(t, c, "d/hole")
	if n := len(c.units[0].requests); n != 2 {
		t.Errorf("%d requests after the recovery, want 2", n)
	}
}

func TestSilenceFailsOnlyItsUnitOrRequest(t *testing.T) {
	t.Parallel()
	s := fieldbustest.Modbus(t, ".", "tcp")
	s.Do(t, "mute", 1)
	c, in := newClient(t, `{address: "%s", timeout: 300ms, devices: [
  {device: dead, unit_id: 9, interval: 50ms, sensors: [{name: a, register: 40001}]},
  {device: d, interval: 50ms, sensors: [{name: muted, register: 40002}, {name: b, register: 40004}]},
  {device: live, unit_id: 2, interval: 50ms, sensors: [{name: a, register: 40001}]}]}`, s.Ready[0])
	fieldbustest.Run(t, c)
	in.Await(t, "live/a", "2", "2", "2")
	in.Await(t, "d/b", "33")
	wantSeries(t, in, "dead/a", "0 bad")
	wantSeries(t, in, "d/muted", "0 bad")
	fieldbustest.AwaitProblems(t, c, "device dead (unit 9): no response", "device d (unit 1): no response for holding address 1")
}

const twoRequests = `{address: "%s", timeout: %s, devices: [{device: d, interval: 50ms, sensors: [
  {name: a, register: 40001}, {name: b, register: 40004}]}]}`

func TestReconnects(t *testing.T) {
	r := newRelay(t, fieldbustest.Modbus(t, ".", "tcp"), nil)
	c, in := newClient(t, twoRequests, r.Addr(), "30s")
	pollNow(t, c)
	r.Cut() // as servers do with idle connections
	pollNow(t, c)
	r.Away(true)
	pollNow(t, c)
	pollNow(t, c)
	fieldbustest.AwaitProblems(t, c, "connection")
	r.Away(false)
	pollNow(t, c)
	wantSeries(t, in, "d/a", "215", "215", "0 bad", "215")
	fieldbustest.AwaitResolved(t, c, "connection")
}

func TestLateOrCorruptRTUResponseIsNotStored(t *testing.T) {
	t.Parallel()
	var responses atomic.Int32
	r := newRelay(t, fieldbustest.Modbus(t, ".", "rtuovertcp"), func() relay.Send {
		var late []byte
		return func(to io.Writer, up bool, b []byte) error {
			if !up {
				switch responses.Add(1) {
				case 1:
					late = slices.Clone(b)
					return nil
				case 4:
					b[3] ^= 1
				}
				b, late = append(late, b...), nil
			}
			_, err := to.Write(b)
			return err
		}
	})
	c, in := newClient(t, twoRequests, "rtuovertcp://"+r.Addr(), "300ms")
	fieldbustest.Run(t, c)
	for name, want := range map[string]string{"d/a": "215", "d/b": "33"} {
		in.Await(t, name, want, want, want)
		if got := in.Series(name); slices.ContainsFunc(got, func(v string) bool { return v != want && v != "0 bad" }) {
			t.Errorf("%s is %q, want only %s", name, got, want)
		}
	}
}

func TestUnpluggedAdapter(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "ttyUSB0")
	s := fieldbustest.Modbus(t, ".", "rtu", path)
	c, in := newClient(t, twoRequests, path, "1s")
	fieldbustest.Run(t, c)
	in.Await(t, "d/a", "215")
	os.Remove(path)
	s.Kill()
	fieldbustest.AwaitProblems(t, c, "adapter is plugged in")
	in.Await(t, "d/a", "215", "0 bad")
	fieldbustest.Modbus(t, ".", "rtu", path)
	in.Await(t, "d/a", "215")
	fieldbustest.AwaitResolved(t, c, "connection")
}

func TestSerialPortHasOneOwner(t *testing.T) {
	path := fieldbustest.Modbus(t, ".", "rtu", filepath.Join(t.TempDir(), "tty")).Ready[0]
	first, in := newClient(t, twoRequests, path, "30s")
	second, _ := newClient(t, twoRequests, path, "30s")
	pollNow(t, first)
	pollNow(t, second)
	pollNow(t, first)
	fieldbustest.AwaitProblems(t, second, "in use")
	wantSeries(t, in, "d/a", "215", "215")
}
