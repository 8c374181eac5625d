package telemetry

import (
	"strings"
	"testing"
)

func TestStringsUnderSensorsAreWhatTheyMean(t *testing.T) {
	for text, want := range map[string]string{
		"37.8": "37.8", "-0.50": "-0.50", "0": "0", "-61": "-61", " 21.5\n": "21.5", "+3.5": "3.5", "1.5e-07": "1.5e-07", "00123.40": "123.40",
		"21,5": "21.5", "0,125": "0.125", "-3,1416": "-3.1416",
		"ON": "true", "on": "true", "Off": "false", "True": "true", "FALSE": "false",
		"21.5 °C": "21.5", "48%": "48", "230V": "230", "230 A": "230", "3.07V": "3.07", "-61 dBm": "-61", "1,2 kWh": "1.2", "5\u00a0m³/h": "5",
		"NaN": "nothing", "-inf": "nothing", "null": "nothing", "undefined": "nothing", "Unavailable": "nothing", "1e+999": "nothing",

		"": "text", " ": "text", "-": "text", "open": "text", "none": "text", "unknown": "text", "yes": "text", "1.2.3": "text", "v1.2": "text", "000123": "text",
		"+4915112345678": "text", "89490200001234567890": "text", "9007199254740993": "text", "12e4": "text", "1e5": "text", "0x1F": "text", "12A": "text", "3 phases": "text",
		"1,234": "text", "1.234,5": "text", "1,2,3": "text", "5.": "text", ".5": "text", "2026-01-23": "text", "15:04": "text", "10.0.0.7": "text", "1/2": "text", "7 ": "7",
		strings.Repeat("1", 65): "text",
	} {
		v, _, means := readWording([]byte(text))
		got := map[meaning]string{meansText: "text", meansNothing: "nothing", meansReading: string(v.AppendJSON(nil))}[means]
		if got != want {
			t.Errorf("%q is read as %s, want %s", text, got, want)
		}
	}
}

func TestNamesOfDescriptionsKeepText(t *testing.T) {
	for name, want := range map[string]bool{
		"firmware": true, "FW_ver": true, "firmwareVersion": true, "serial_number": true, "SerialNo": true, "device_id": true, "devEUI": true, "fan_mode": true, "id": true, "wifi.MAC": true, "sn1": true,
		"humidity": false, "grid": false, "mode_switch": false, "id.power": false, "type2_power": false, "Hum": false, "TempC": false, "über": false, "": false, "7": false,
	} {
		if got := roleOf(name) == roleLabel || roleOf(name) == roleIdentity; got != want {
			t.Errorf("%q: %v, want %v", name, got, want)
		}
	}
}

func TestUnitsBecomeAttributes(t *testing.T) {
	m := parseOne(t, `{"sensors":{"t":"21.5 °C","u":"3 V","firmware":"1.2","door":"ON"},"metadata":{"u.unit":"volt","build":"7"}}`)
	want := Message{Device: "sensor-001", Time: testReceived, Received: testReceived, NoTime: true,
		Readings:   []Reading{{"t", Value{Kind: KindDecimal, Mantissa: 215, Scale: 1}}, {"u", Value{Kind: KindInt64, Mantissa: 3}}, {"door", Value{Kind: KindBool, Mantissa: 1}}},
		Attributes: []Attribute{{"build", "7"}, {"firmware", "1.2"}, {"t.unit", "°C"}, {"u.unit", "volt"}}}
	want.Spellings = []Spelling{{"t", canonicalMark + " °C"}, {"u", canonicalMark + " V"}, {"door", "ON"}}
	if !equalMessages([]Message{m}, []Message{want}) {
		t.Errorf("got  %+v\nwant %+v", m, want)
	}
}

// TestOneOddValueCostsItself has a good reading beside each of the values that quarantine a message alone.
func TestOneOddValueCostsItself(t *testing.T) {
	for odd, note := range map[string]string{
		`"sensors":{"b":{"c":{"d":{"e":{"f":1}}}},"a":1}`:                                      `sensor "b.c.d.e": nested more than 4 deep`,
		`"sensors":{"a":1,"b":1e999}`:                                                          `sensor "b": number is out of range`,
		`"sensors":{"a":1,"b":"\u0000"}`:                                                       `sensor "b": string contains U+0000`,
		`"sensors":{"a":1,"":2}`:                                                               `sensors: empty name under ""`,
		`"sensors":{"a":1,"b\n":2}`:                                                            `sensors: name "b\n" contains control characters`,
		`"sensors":{"a":1,"` + strings.Repeat("n", 129) + `":2}`:                               `sensors: name "` + strings.Repeat("n", 64) + `"... is over 128 bytes`,
		`"sensors":{"a":1},"metadata":{"b":"\u0000"}`:                                          `metadata "b": string contains U+0000`,
		`"sensors":{"a":1},"metadata":[]`:                                                      "metadata is not an object",
		`"sensors":{"a":1},"metadata":{"b":"` + strings.Repeat("v", AttributeBytesMax) + `"}`:  "attributes are over 16384 bytes",
		`"sensors":{"a":1,"b":"` + strings.Repeat("v", AttributeBytesMax) + `"},"metadata":{}`: `sensor "b": a text of more than 128 bytes is stored as (other)`,
	} {
		m := parseOne(t, "{"+odd+"}")
		if m.Reason != "" || len(m.Readings) != 1 || len(m.Attributes) != 0 || m.Nulls != 1 || m.Note != note {
			t.Errorf("%.80s: %d readings, %d attributes, %d nulls, note %q, reason %q; want note %q", odd, len(m.Readings), len(m.Attributes), m.Nulls, m.Note, m.Reason, note)
		}
	}
}

func TestDeviceIDsMayBeNumbers(t *testing.T) {
	for _, device := range []string{"", "12345678"} {
		if m := parse(t, device, `{"device_id":12345678,"sensors":{"a":1}}`)[0]; m.Device != "12345678" || m.Reason != "" {
			t.Errorf("topic's device %q: got %+v", device, m)
		}
	}
	if m := parse(t, "", `{"device_id":12345678,"sensors":{"a":[{}]}}`)[0]; m.Device != "12345678" || m.Reason == "" {
		t.Errorf("in quarantine: got %+v", m)
	}
}
