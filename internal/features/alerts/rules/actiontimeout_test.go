package rules

import (
	"testing"
	"time"
)

func TestSavedWriteExpiresWithinMinutesUnlessItsHourWasChosen(t *testing.T) {
	write := []byte(`{"sensor":"setpoint","value":5}`)
	for _, c := range []struct {
		action Action
		want   time.Duration
	}{
		{Action{Payload: write, Timeout: time.Hour}, 5 * time.Minute},
		{Action{Payload: write, Timeout: time.Hour, TimeoutChosen: true}, time.Hour},
		{Action{Payload: write, Timeout: 2 * time.Hour}, 2 * time.Hour},
		{Action{Timeout: time.Hour}, time.Hour},
	} {
		if got := (&State{}).timeoutOf(&c.action); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.action, got, c.want)
		}
	}
}
