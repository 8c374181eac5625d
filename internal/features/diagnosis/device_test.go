package diagnosis

import (
	"fmt"
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestReasonsFollowTheStateOfADevice(t *testing.T) {
	now := time.Unix(1769180400, 0)
	ago := func(d time.Duration) v1.Time { return v1.Time(now.Add(-d).UnixMicro()) }
	device := func(seen, probe time.Duration) *v1.Device {
		return &v1.Device{
			Health: &v1.Health{State: "active", LastSeen: new(ago(seen)), SilentAfter: 3600},
			Latest: []v1.Reading{{Sensor: "battery", Time: ago(seen)}, {Sensor: "probe", Time: ago(probe)}},
		}
	}
	refused := v1.Trace{Refusals: []v1.TracedRefusal{{Kind: "login", Last: ago(time.Minute)}}}
	daily := map[string]time.Duration{"probe": 72 * time.Hour}
	for name, c := range map[string]struct {
		facts Facts
		want  string
	}{
		"unknown":           {Facts{}, "[never_connected]"},
		"no shard responds": {Facts{Incomplete: true}, "[]"},
		"only connected":    {Facts{Client: &v1.MQTTClient{}}, "[no_telemetry]"},
		"refused":           {Facts{Trace: refused}, "[login_refused]"},
		"admitted later":    {Facts{Trace: refused, Device: device(0, 0)}, "[]"},
		"silent":            {Facts{Device: device(5*time.Hour, 5*time.Hour)}, "[silent]"},
		"dead probe":        {Facts{Device: device(0, 5*time.Hour)}, "[stale_sensor]"},
		"daily probe":       {Facts{Device: device(0, 5*time.Hour), Holds: daily}, "[]"},
		"fast probe":        {Facts{Device: device(0, time.Minute), Holds: map[string]time.Duration{"probe": time.Second}}, "[stale_sensor]"},
		"corrected clock":   {Facts{Device: device(0, 0), Reported: []v1.Reason{{Cause: v1.CauseWrongClock}}}, "[]"},
	} {
		c.facts.Now = now
		var got []v1.Cause
		for _, r := range c.facts.Reasons() {
			got = append(got, r.Cause)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestSilenceIsThatOfTheShardAndSubscribersHaveNone(t *testing.T) {
	now := time.Unix(1769180400, 0)
	device := func(age, silentAfter time.Duration) *v1.Device {
		seen := v1.Time(now.Add(-age).UnixMicro())
		return &v1.Device{
			Health: &v1.Health{State: "active", LastSeen: &seen, SilentAfter: v1.Float(silentAfter.Seconds())},
			Latest: []v1.Reading{{Sensor: "probe", Time: seen}},
		}
	}
	subscriber := func(filter string) *v1.MQTTClient {
		return &v1.MQTTClient{Connected: true, Subscriptions: 1, Filters: []v1.MQTTSubscription{{Filter: filter}}}
	}
	for name, c := range map[string]struct {
		facts Facts
		want  []v1.Cause
	}{
		"fast":               {Facts{Device: device(2*time.Minute, time.Minute)}, []v1.Cause{v1.CauseSilent}},
		"daily":              {Facts{Device: device(5*time.Hour, 72*time.Hour)}, nil},
		"subscriber":         {Facts{Client: subscriber("devices/+/telemetry")}, nil},
		"waits for commands": {Facts{Client: subscriber("devices/x/commands")}, []v1.Cause{v1.CauseNoTelemetry}},
	} {
		c.facts.ID = "x"
		c.facts.Now = now
		got := c.facts.Reasons()
		if !slices.EqualFunc(got, c.want, func(r v1.Reason, want v1.Cause) bool { return r.Cause == want }) {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}
