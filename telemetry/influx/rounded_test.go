package influx

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestPlainLinesLeaveLargeIntegersToTheScanner(t *testing.T) {
	for _, text := range []string{"9007199254740993i", "9007199254740993u", "-9007199254740993"} {
		if v, n := plainValue([]byte(text)); n > 0 {
			t.Errorf("%s is read as %v without a warning", text, v.Float64())
		}
	}
	if v, n := plainValue([]byte("9007199254740992i")); n == 0 || v.Kind != telemetry.KindInt64 {
		t.Errorf("2^53 is read as %+v, length %d", v, n)
	}
}
