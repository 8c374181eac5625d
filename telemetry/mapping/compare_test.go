package mapping

import (
	"fmt"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func mappingOf(topic, values string) string {
	return fmt.Sprintf("rules: [{topic: '%s', values: {%s}}]", topic, values)
}

func TestSamplesShowTheSeriesThatAChangeLoses(t *testing.T) {
	before := map[string]string{"water": mappingOf("plant/{line}/{device}", "flow: f")}
	m := New(nil)
	m.Samples = &Samples{}
	if err := m.Set(before); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"plant/l1/m1", "plant/l2/m2"} {
		m.Map(&telemetry.Publish{Topic: topic, Payload: []byte(`{"f":1,"w":2}`), Received: time.Now().UnixMicro()}, "")
	}
	for _, c := range []struct {
		topic, values, lost string
		takeovers           int
	}{
		{"plant/l1/{device}", "watts: w", "[{m1 flow power}]", 1},
		{"plant/l1/{device}", "watts: w, flow: f", "[]", 1},
		{"plant/l3/{device}", "watts: w", "[]", 1},
		{"plant/{device}/m2", "watts: w", "[{m2 flow power}]", 1},
		{"+/l1/{device}", "watts: w", "[]", 0},
		{"grid/{device}", "watts: w", "[]", 0},
	} {
		after := map[string]string{"water": before["water"], "power": mappingOf(c.topic, c.values)}
		lost, takeovers := fmt.Sprint(m.Compare(before, after).Lost), Takeovers(before, after)
		if lost != c.lost || len(takeovers) != c.takeovers {
			t.Errorf("%+v: the change loses %s, and takes %+v", c, lost, takeovers)
		}
	}
}

func TestABusyRuleLeavesSamplesToOthers(t *testing.T) {
	texts := map[string]string{"busy": mappingOf("busy/{device}", "v: v"), "rare": mappingOf("rare/{device}", "v: v")}
	m := New(nil)
	m.Samples = &Samples{}
	if err := m.Set(texts); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	payload := fmt.Appendf(nil, `{"v":1,"padding":"%060000d"}`, 0)
	for i := range 2 * topicsPerRule {
		m.Map(&telemetry.Publish{Topic: fmt.Sprint("busy/d", i), Payload: payload, Received: now.UnixMicro()}, "")
	}
	m.Map(&telemetry.Publish{Topic: "rare/d", Payload: payload, Received: now.UnixMicro()}, "")
	if sampled := m.Compare(texts, texts).Sampled; len(sampled) != 2 || sampled["busy/{device}"] || m.Samples.bytes > sampleBytesMax+3*len(payload) {
		t.Errorf("the samples have %d bytes, and cover %v", m.Samples.bytes, sampled)
	}
	m.Map(&telemetry.Publish{Topic: "rare/e", Payload: payload, Received: now.Add(sampleLife).UnixMicro()}, "")
	if topics := len(m.Samples.byTopic); topics != 1 {
		t.Errorf("%d topics remain after their life", topics)
	}
}

func BenchmarkSampledMap(b *testing.B) {
	for name, samples := range map[string]*Samples{"without": nil, "with": {}} {
		b.Run(name, func(b *testing.B) {
			m := New(nil)
			m.Samples = samples
			if err := m.Set(map[string]string{"plant": mappingOf("plant/{device}", "flow: f")}); err != nil {
				b.Fatal(err)
			}
			payload, now := []byte(`{"f":1,"w":2}`), time.Now().UnixMicro()
			for b.Loop() {
				m.Map(&telemetry.Publish{Topic: "plant/m1", Payload: payload, Received: now}, "")
			}
		})
	}
}

// A will has no receive time until it is published.
func TestTheFirstSampleMayHaveNoTime(t *testing.T) {
	texts := map[string]string{"water": mappingOf("plant/{device}", "flow: f")}
	m := New(nil)
	m.Samples = &Samples{}
	if err := m.Set(texts); err != nil {
		t.Fatal(err)
	}
	m.Map(&telemetry.Publish{Topic: "plant/m1", Payload: []byte(`{"f":1}`)}, "")
	if lost := fmt.Sprint(m.Compare(texts, nil).Lost); lost != "[{m1 flow water}]" {
		t.Errorf("deleting the mapping loses %s", lost)
	}
}
