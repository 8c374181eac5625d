package node

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

func TestNoticeHasACommandOnlyWhereThatIsSafe(t *testing.T) {
	declared := sensor.NewRegistry(nil)
	err := declared.Use(map[string]string{"a": `{"sensor":"done","from_metadata":true}`, "b": `{"sensor":"snr","unit":"dB"}`})
	if err != nil {
		t.Fatal(err)
	}
	notices := noticesOfAttributes([]string{"done", "rssi", "snr", "x'; reboot '", "fourth"}, declared)
	if len(notices) != attributeNoticesMax {
		t.Fatalf("notices: %q", notices)
	}
	for i, wantCommand := range []bool{true, false, false} {
		if strings.Contains(notices[i], "sluice apply") != wantCommand {
			t.Errorf("%s: want a command: %t", notices[i], wantCommand)
		}
	}
}
