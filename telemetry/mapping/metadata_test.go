package mapping

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestValuesBesideMetadataAreMappedOrReported(t *testing.T) {
	m := New(nil)
	rules := "rules:\n  - {topic: \"devices/{device}/telemetry\", values: {temp: temp, level: level}, attributes: {site: \"{.where}\"}}\n"
	if err := m.Set(map[string]string{"own": rules}); err != nil {
		t.Fatal(err)
	}
	for payload, want := range map[string]string{
		`{"temp":1,"metadata":{"fw":"2.1","net":{"rssi":-61}}}`:        "temp=1 @fw=2.1 @net.rssi=-61",
		`{"temp":1,"where":"Oslo","metadata":{"site":"old"}}`:          "temp=1 @site=Oslo",
		`[{"metadata":{"fw":"2.1"}},{"temp":2,"metadata":{"hw":"B"}}]`: "temp=2 @fw=2.1 @hw=B",
		`{"timestamp":1769180400,"metadata":{"fw":"2.1"}}`:             "@fw=2.1",
		`{"sensors":{"bar":5},"metadata":{"fw":"3.0"}}`:                "bar=5 @fw=3.0",
		`{"other":1,"metadata":{"fw":"2.1"}}`:                          "@fw=2.1 lost",
		`{"temp":{"a":1},"metadata":{"fw":"2.1"}}`:                     "@fw=2.1 lost",
		`{"temp":1,"level":{"a":1}}`:                                   "temp=1 lost",
		`{"temp":9007199254740993}`:                                    "temp=9.007199254740992e+15 lost",
	} {
		p := &telemetry.Publish{Device: "m1", Topic: "devices/m1/telemetry", Payload: []byte(payload), Received: 1769180400e6}
		m.Map(p, "")
		msgs, err := p.Messages(telemetry.NewScanner(), nil)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, msg := range msgs {
			for _, r := range msg.Readings {
				got = append(got, fmt.Sprint(r.Sensor, "=", r.Value.Float64()))
			}
			for _, a := range msg.Attributes {
				got = append(got, "@"+a.Key+"="+a.Value)
			}
			if msg.Loss != "" {
				got = append(got, "lost")
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", payload, got, want)
		}
	}
}
