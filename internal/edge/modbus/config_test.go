package modbus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := yaml.UnmarshalWithOptions([]byte(text), &v, yaml.Strict()); err != nil {
		t.Fatal(err)
	}
	return v
}

func TestValidateNamesTheSetting(t *testing.T) {
	for _, c := range []struct{ line, device, sensor, want string }{
		{sensor: "address: 40001", want: "needs either register"},
		{sensor: "register: 40000", want: "count from"},
		{sensor: "register: 17", want: "5 or 6 digits"},
		{sensor: "register: 40001, table: input", want: "cannot be combined"},
		{sensor: "table: holding, address: 400001", want: "use register"},
		{sensor: "table: output, address: 1", want: ".table"},
		{sensor: "register: 465536, type: int32", want: "beyond the last address"},
		{sensor: "register: 40001, type: float", want: ".type"},
		{sensor: "register: 40001, type: string", want: ".length"},
		{sensor: "register: 40001, bit: 16", want: "0 to 15"},
		{sensor: "register: 10001, type: int16", want: "single bit"},
		{sensor: "register: 40001, type: int32, byte_order: AABC", want: ".byte_order"},
		{sensor: `register: 40001, scale: "0,1"`, want: ".scale"},
		{sensor: "register: 40001, scale: 1/0", want: ".scale"},
		{sensor: "register: 40001, offset: NaN", want: ".offset"},
		{sensor: "register: 40001, invalid: 65536", want: ".invalid"},
		{sensor: "register: 40001}, {name: a, register: 40002", want: "duplicate"},
		{sensor: "register: 40001}, {name: a.b, register: 40002", want: "inherit the quality"},
		{sensor: "register: 40001", device: "unit_id: 0,", want: "broadcast"},
		{sensor: "register: 40001", device: "interval: 1ms,", want: ".interval"},
		{sensor: "register: 40001", line: "baud_rate: 96000,", want: "baud_rate"},
		{sensor: "register: 40001", line: "parity: mark,", want: "parity"},
	} {
		text := fmt.Sprintf("{address: /dev/ttyS0, %s devices: [{device: d, %s sensors: [{name: a, %s}]}]}", c.line, c.device, c.sensor)
		if errs := parse[Config](t, text).Validate(); len(errs) != 1 || !strings.Contains(fmt.Sprint(errs), c.want) {
			t.Errorf("%s: got %v, want %q", text, errs, c.want)
		}
	}
}

func TestParseAddress(t *testing.T) {
	for address, want := range map[string]string{
		"plc": "tcp plc:502", "TCP://[::1]:1502/": "tcp [::1]:1502", "rtuovertcp://gw:4001": "rtuovertcp gw:4001",
		"rtu:///dev/ttyS0": "rtu /dev/ttyS0", "": " ", "udp://plc": " ", "plc:70000": " ", "dev/ttyS0": " ",
	} {
		if scheme, target, err := parseAddress(address); scheme+" "+target != want || (err != nil) != (want == " ") {
			t.Errorf("%q: got %s %s, %v; want %q", address, scheme, target, err, want)
		}
	}
}
