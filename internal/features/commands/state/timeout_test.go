package state

import (
	"testing"
	"time"
)

func TestWriteToAMachineExpiresWithinMinutes(t *testing.T) {
	for payload, want := range map[string]time.Duration{
		`{"sensor":"setpoint","value":62.5}`: 5 * time.Minute,
		`{"Value":false,"Sensor":"enabled"}`: 5 * time.Minute,
		`{"sensor":"setpoint"}`:              time.Hour,
		`reboot`:                             time.Hour,
	} {
		if got := DefaultTimeout([]byte(payload)); got != want {
			t.Errorf("%s: got %v, want %v", payload, got, want)
		}
	}
}
