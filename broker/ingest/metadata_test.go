package ingest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestOnlyExactNumbersOfDeclaredMetadataBecomeReadings(t *testing.T) {
	var full strings.Builder
	for i := range telemetry.SensorsMax {
		fmt.Fprintf(&full, `,"s%d":1`, i)
	}
	for _, c := range []struct{ name, members, want string }{
		{"number", `"sensors":{"t":1},"metadata":{"rssi":-61,"other":5}`, "-61"},
		{"without sensors", `"metadata":{"rssi":-61.50}`, "-61.50"},
		{"quoted", `"metadata":{"rssi":"-61"}`, "-61"},
		{"exponent", `"metadata":{"rssi":1e-7}`, "1e-07"},
		{"text", `"metadata":{"rssi":"weak"}`, ""},
		{"empty", `"metadata":{"rssi":""}`, ""},
		{"sign alone", `"metadata":{"rssi":"-"}`, ""},
		{"null", `"metadata":{"rssi":null}`, ""},
		{"version", `"metadata":{"rssi":"1.2.3"}`, ""},
		{"leading zeros", `"metadata":{"rssi":"007"}`, ""},
		{"overflow", `"metadata":{"rssi":"1e999"}`, ""},
		{"integer that would be rounded", `"metadata":{"rssi":9007199254740993}`, ""},
		{"the sensor wins", `"sensors":{"rssi":3},"metadata":{"rssi":-61}`, "3"},
		{"absent sensor", `"sensors":{"rssi":null,"t":1},"metadata":{"rssi":-61}`, ""},
		{"bad sensor", `"sensors":{"rssi":3},"quality":{"rssi":"bad"},"metadata":{"rssi":-61}`, ""},
		{"full message", `"sensors":{` + full.String()[1:] + `},"metadata":{"rssi":-61}`, ""},
	} {
		messages, err := telemetry.NewScanner().Parse("d", []byte("{"+c.members+"}"), 1, nil)
		if err != nil || messages[0].Reason != "" {
			t.Fatalf("%s: %v, %q", c.name, err, messages[0].Reason)
		}
		readMetadata([]string{"rssi"}, messages)
		var got []byte
		for _, r := range messages[0].Readings {
			if r.Sensor == "rssi" || r.Sensor == "other" {
				got = r.Value.AppendJSON(got)
			}
		}
		if string(got) != c.want {
			t.Errorf("%s: the reading is %q, want %q", c.name, got, c.want)
		}
	}
}
