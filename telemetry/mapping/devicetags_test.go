package mapping

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

func TestTelegrafMetricsFollowTheDeviceTags(t *testing.T) {
	m := New(nil)
	m.DeviceTags = &devicetag.Tracker{}
	if err := m.Set(map[string]string{"m": "rules:\n  - topic: a/{device}\n    payload: telegraf\n"}); err != nil {
		t.Fatal(err)
	}
	explain := func() string {
		var b strings.Builder
		e := m.Explain(Message{Topic: "a/gps", Payload: []byte("gps,van=v1 speed=1\ngps,van=v2 speed=2\n"), Received: 1_769_181_887_000_000})
		e.Write(&b)
		return b.String()
	}
	if got := explain(); !strings.Contains(got, "{van=v2}") || len(m.DeviceTags.Notices()) != 1 {
		t.Errorf("want the tag in the sensor name and one notice, got %q and\n%s", m.DeviceTags.Notices(), got)
	}
	m.DeviceTags.Use(map[string]string{devicetag.Kind: "van"})
	if got := explain(); strings.Contains(got, "van=") || !strings.Contains(got, "v2") {
		t.Errorf("want the device v2, got\n%s", got)
	}
}
