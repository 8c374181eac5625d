package opcua

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

// notify passes values of the sensor d/a to a client without a connection.
func notify(t *testing.T, values ...*ua.DataValue) (*Client, *fieldbustest.Intake) {
	in := new(fieldbustest.Intake)
	cfg := Config{Address: "127.0.0.1", SecurityMode: "None", Devices: []Device{{"d", []Sensor{{Name: "a", Node: "i=1", Unit: "m"}}}}}
	c, err := New(slog.New(slog.DiscardHandler), cfg, "", in)
	if err != nil {
		t.Fatal(err)
	}
	c.session = &session{subscription: &subscription{}}
	for _, v := range values {
		c.store(t.Context(), []*ua.MonitoredItemNotification{{ClientHandle: 1, Value: v}})
	}
	return c, in
}

func TestTimeFallsBack(t *testing.T) {
	source, one := firstSourceTime, ua.MustVariant(1.0)
	c, in := notify(t,
		&ua.DataValue{Value: one, SourceTimestamp: source, ServerTimestamp: source.Add(time.Hour)},
		&ua.DataValue{Value: one, ServerTimestamp: source.Add(time.Second)},
		&ua.DataValue{Value: one, SourceTimestamp: source.AddDate(7000, 0, 0), ServerTimestamp: source.Add(2 * time.Second)},
		&ua.DataValue{Value: one, SourceTimestamp: time.Unix(30, 0), ServerTimestamp: time.Unix(30, 0)},
		&ua.DataValue{Value: one})
	in.Await(t, "d/a", at(1, 0), at(1, 1), at(1, 2), "1", "1")
	c.checkClock(time.Now().Add(time.Hour))
	fieldbustest.AwaitProblems(t, c, "clocks")
}

func TestBadArrayMarksEachElement(t *testing.T) {
	_, in := notify(t, &ua.DataValue{Value: ua.MustVariant([]int32{1, 2})}, &ua.DataValue{Value: new(ua.Variant), Status: 0x8fff0000},
		&ua.DataValue{Value: ua.MustVariant([]int32{}), Status: ua.StatusBad})
	in.Await(t, "d/a.1", "2", "0 bad", "0 bad")
	in.Await(t, "d/a.status", `"0x8FFF0000" bad`, `"Bad" bad`)
}

func TestUnitFollowsAnInitialBadValue(t *testing.T) {
	_, in := notify(t, &ua.DataValue{Value: new(ua.Variant), Status: ua.StatusBadWaitingForInitialData}, &ua.DataValue{Value: ua.MustVariant([]int32{1})})
	in.Await(t, "d#a.0.unit", "m")
}

func FuzzDataValue(f *testing.F) {
	for _, v := range []any{math.Inf(1), float32(1.1), uint64(math.MaxUint64), "a\x00\xff\"", "null", "", "a\nb", []string{"on"}, [][]bool{{true}, {false}}, time.Time{}} {
		data, _ := (&ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(v)}).Encode()
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		v := new(ua.DataValue)
		if _, err := v.Decode(data); err != nil {
			return
		}
		if c, _ := notify(t, v); fieldbustest.HasProblem(c, "data not stored") {
			t.Errorf("%#v: %q", v.Value.Value(), c.Problems())
		}
	})
}

func TestIdleDeviceSendsHeartbeatsUnlessItsVariablesAreBad(t *testing.T) {
	for status, want := range map[ua.StatusCode]int{ua.StatusGood: 3, ua.StatusBadNoCommunication: 0} {
		c, in := notify(t, &ua.DataValue{Value: ua.MustVariant(1.0), Status: status})
		c.items[0].monitored = true
		for second := range time.Duration(60) {
			c.heartbeat(t.Context(), firstSourceTime.Add(second*time.Second))
		}
		if got := len(in.Series("d#opcua.heartbeat")); got != want || len(in.Series("d/a")) != 1 {
			t.Errorf("%v: %d heartbeats, want %d; readings %q", status, got, want, in.Series("d/a"))
		}
	}
}
