package reduce

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// seconds collects the times of the messages.
type seconds []int64

func (s *seconds) Message(m *edgeproto.Message) { *s = append(*s, m.Time/1e6) }

// message takes a number with an optional @attribute, a Boolean, "bad" or a text.
func message(id string, second int, word string) *edgeproto.Message {
	word, attribute, _ := strings.Cut(word, "@")
	x, err := strconv.ParseFloat(word, 64)
	key, value := telemetry.Key{Sensor: "line/t[0]"}, telemetry.FloatValue(x)
	switch {
	case word == "true" || word == "false":
		value = telemetry.Value{Kind: telemetry.KindBool, Mantissa: int64(5 - len(word))}
	case word == "bad":
		key.Status = "bad"
	case err != nil:
		key.IsText, key.Text = true, word
	}
	return &edgeproto.Message{Message: telemetry.Message{
		Device: id, Time: int64(second) * 1e6, Monitored: true,
		Readings: []telemetry.Reading{{Sensor: key.String(), Value: value}}, Attributes: []telemetry.Attribute{{Key: "k", Value: attribute}},
	}}
}

func TestRules(t *testing.T) {
	three, one := edge.Duration{Duration: 3 * time.Second}, new(1.0)
	for _, c := range []struct {
		rules       []Rule
		input, want string
	}{
		{[]Rule{{Deadband: new(0.1)}}, "20 20.1 19.9 20.11 20.2 20.3", "[0 3 5]"},
		{[]Rule{{Deadband: new(0.0)}}, "1 1 1.0000000000000002 1e308 -1e308", "[0 2 3 4]"},
		{[]Rule{{DeadbandPercent: 10}}, "-100 -110 -111 0 0 0.001", "[0 2 3 5]"},
		{[]Rule{{Deadband: one, DeadbandPercent: 10}}, "0 1 100 109", "[0 2]"},
		{[]Rule{{Deadband: one, Heartbeat: three}}, "0 0 0 0 5 5 5 5", "[0 3 4 7]"},
		{[]Rule{{Interval: three}}, "1 2 3 4 5 6 7", "[0 3 6]"},
		{[]Rule{{Interval: three, Deadband: one}}, "0 9 0 0 9 0 0", "[0 4 6]"},
		{[]Rule{{Interval: three, Deadband: one}}, "false true true false false", "[0 1 3]"},
		{[]Rule{{Deadband: one}}, "0 bad 0 0 off off 0 0 0@new 0@new", "[0 1 2 4 5 6 8]"},
		{[]Rule{{Sensor: "l*[0]"}, {Deadband: one}}, "0 0", "[0 1]"},
		{[]Rule{{Device: "other*"}, {Deadband: one}}, "0 0", "[0]"},
	} {
		cfg, state, got := DefaultConfig(), []byte{0}, seconds{}
		cfg.Rules = c.rules
		for i, word := range strings.Fields(c.input) {
			var r Reducer
			r.Configure(cfg, 1)
			r.Read(wire.NewReader(state))
			r.Add(message("d", i, word), false, nil, &got)
			state = r.Append(nil)
		}
		if fmt.Sprint(got) != c.want || len(cfg.Validate()) > 0 {
			t.Errorf("%+v on %s: got %v, want %s; %v", c.rules, c.input, got, c.want, cfg.Validate())
		}
	}
}

func TestLimits(t *testing.T) {
	var r Reducer
	var sent, released seconds
	cfg := DefaultConfig()
	cfg.Rules, cfg.FullResolution.Memory = []Rule{{Deadband: new(1.0)}}, 64
	r.Configure(cfg, 2)
	for i := range 300 {
		r.Add(message(fmt.Sprint(i%3), i/3, "0"), false, nil, &sent)
	}
	r.Release("0", 100e6, 0, &released)
	r.Release("0", 100e6, 0, &released)
	if len(sent) != 102 || !r.Full() || fmt.Sprint(released) != "[97 98 99]" {
		t.Errorf("%d sent, %v released; want all of the third device, and the newest of the first", len(sent), released)
	}
}

func TestInvalidRulesNameTheField(t *testing.T) {
	errs := Config{Rules: []Rule{{Deadband: new(-1.0)}, {Heartbeat: edge.Duration{Duration: time.Hour}}}}.Validate()
	if len(errs) != 2 || errs[0].Path != "reduce[0].deadband" || errs[1].Path != "reduce[1].heartbeat" {
		t.Errorf("got %v", errs)
	}
}
