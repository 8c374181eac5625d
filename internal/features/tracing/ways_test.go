package tracing

import (
	"encoding/json"
	"testing"

	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestWayHasOnlyTimesThatSomebodyHasSeen(t *testing.T) {
	follower := trace.Message{Place: trace.Place{Index: 5}, Origin: "n2", Received: 1000, NoTime: true, Outcome: telemetry.Applied, Applied: 2_000_000, Took: 9000, Flushed: 5_003_000}
	leader, replayed, givenUp := follower, follower, follower
	leader.Leader, leader.Applied, leader.Took, leader.Flushed = true, 2900, 100_000, 4_003_000
	replayed.Replayed, replayed.Applied, replayed.Flushed = true, 90_000_000, 91_000_000
	givenUp.Index, givenUp.Outcome, givenUp.Flushed = 0, telemetry.Unknown, 0
	sending := &trace.Sending{Via: "mqtt", Answer: trace.Answer{Sealed: 1500, Answered: 3200, Took: 100_000}}
	for name, c := range map[string]struct {
		told    []trace.Message
		sending *trace.Sending
		outcome string
		steps   string
	}{
		"all live":                  {[]trace.Message{follower, leader}, sending, "stored", `{"gather_ms":0.5,"commit_ms":1.6,"score_ms":0.1,"flush_ms":4000}`},
		"the leader is gone":        {[]trace.Message{follower}, sending, "stored", `{"gather_ms":0.5,"commit_ms":1.6,"score_ms":0.1,"flush_ms":4999.8}`},
		"the receiver is gone":      {[]trace.Message{follower, leader}, nil, "stored", `{"commit_ms":1.9,"score_ms":0.1,"flush_ms":4000}`},
		"all have restarted":        {[]trace.Message{replayed, replayed}, nil, "stored", `{}`},
		"given up":                  {[]trace.Message{givenUp}, nil, "unknown", `{}`},
		"given up, committed later": {[]trace.Message{givenUp, follower}, nil, "stored", `{}`},
	} {
		reports := map[telemetry.NodeID]*nodeTrace{}
		for i, m := range c.told {
			reports[telemetry.NodeID(rune('a'+i))] = &nodeTrace{Report: trace.Report{Messages: []trace.Message{m}}}
		}
		ways := joinWays(reports)
		ways[0].sending = c.sending
		got := ways[0].describe()
		if steps, err := json.Marshal(got.Steps); err != nil || len(ways) != 1 || got.Outcome != c.outcome || string(steps) != c.steps {
			t.Errorf("%s: %d messages, %s with %s (%v), want %s with %s", name, len(ways), got.Outcome, steps, err, c.outcome, c.steps)
		}
	}
}

func TestMessagesOfTwoOriginsInOneEntryStayApart(t *testing.T) {
	messages := []trace.Message{{Place: trace.Place{Index: 5}, Origin: "n1"}, {Place: trace.Place{Index: 5}, Origin: "n2"}}
	if ways := joinWays(map[telemetry.NodeID]*nodeTrace{"n0": {Report: trace.Report{Messages: messages}}}); len(ways) != 2 {
		t.Errorf("%d messages, want 2", len(ways))
	}
}
