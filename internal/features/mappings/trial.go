package mappings

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/quarantine"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

const (
	// These bound the response of a node to about 100 KiB.
	testedPayloadBytesMax = 1 << 10
	testedResultBytesMax  = 2 << 10
	// testedQuarantineMax is the number of the latest quarantined messages that a test reads.
	testedQuarantineMax = 1000
	mappingTestTimeout  = 10 * time.Second
)

type mappingTestQuery struct {
	MappingChange
	Name         string
	WithPayloads bool
}

// testMapping asks a node to read its samples of mapped and unread topics.
var testMapping = noderpc.Method[mappingTestQuery, v1.MappingTest]{Name: "mapping.test", Bulk: true}

func (b *Service) serveMappingTests() {
	testMapping.Handle(b.Nodes, func(_ context.Context, q mappingTestQuery) (v1.MappingTest, error) {
		var unread []mapping.Message
		for _, s := range b.Recorder.Samples(trace.UnreadTopic, func(s *trace.Sample) bool { return s.Payload != nil }) {
			unread = append(unread, mapping.Message{Topic: s.Topic, Payload: s.Payload, Client: s.Client, Received: s.Last})
		}
		return q.run(b.Mapper, unread), nil
	})
}

// TestMapping saves nothing. It returns ErrInvalid for invalid rules, and warns of nodes that do not respond.
func (b *Service) TestMapping(ctx context.Context, req *v1.MappingTestRequest, withPayloads bool) (v1.MappingTest, error) {
	if !telemetry.ValidDeviceID(req.Name) {
		return v1.MappingTest{}, fmt.Errorf("invalid mapping name %.140q: use letters, digits and . _ : @ = ~ -: %w", req.Name, v1.ErrInvalid)
	}
	q := mappingTestQuery{Name: req.Name, WithPayloads: withPayloads}
	q.Before = b.Documents.Texts(ctx, meta.Mappings)
	q.After = map[string]string{}
	maps.Copy(q.After, q.Before)
	delete(q.After, req.Name)
	if req.Rules != "" {
		q.After[req.Name] = req.Rules
		if err := mapping.CheckOne(q.After, req.Name); err != nil {
			return v1.MappingTest{}, coordinator.WithKind(err, v1.ErrInvalid)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, mappingTestTimeout)
	defer cancel()
	answers := testMapping.AskAll(ctx, b.Nodes, b.Reachable(), q)
	all := b.testQuarantined(ctx, &q)
	for _, a := range answers {
		if a.Err != nil {
			all.Warnings = append(all.Warnings, fmt.Sprintf("the samples of %s could not be read: %s", a.Peer, obs.OneLine(a.Err.Error())))
		}
		for outcome, n := range a.Value.Outcomes {
			all.Outcomes[outcome] += n
		}
		all.Changed += a.Value.Changed
		all.Messages = append(all.Messages, a.Value.Messages...)
	}
	all.Messages = mostTelling(all.Messages)
	return all, nil
}

// testQuarantined covers the messages that the present rules cannot read, which the samples lack.
func (b *Service) testQuarantined(ctx context.Context, q *mappingTestQuery) v1.MappingTest {
	found, err := b.Quarantine.Quarantined(ctx, quarantine.QuarantineQuery{From: math.MinInt64, To: math.MaxInt64, Limit: testedQuarantineMax})
	var messages []mapping.Message
	for _, m := range found {
		if m.Topic != "" {
			messages = append(messages, mapping.Message{Topic: m.Topic, Payload: m.Payload, Client: m.Device, User: m.Device, Received: int64(m.Received)})
		}
	}
	withoutSamples := mapping.New(nil)
	withoutSamples.DeviceTags = b.Mapper.DeviceTags
	result := q.run(withoutSamples, messages)
	if err != nil {
		result.Warnings = []string{"the quarantine could not be read: " + obs.OneLine(err.Error())}
	}
	return result
}

func (q *mappingTestQuery) run(mapper *mapping.Mapper, further []mapping.Message) v1.MappingTest {
	result := v1.MappingTest{Outcomes: map[string]int{}}
	for _, t := range mapper.Try(q.Name, q.Before, q.After, further) {
		before, after := t.Before.Result(), t.After.Result()
		m := v1.TestedMessage{Topic: t.Topic, Received: v1.Time(t.Received), Outcome: t.After.Outcome(), Result: shortenResult(after)}
		if before != after {
			m.Before = shortenResult(before)
			result.Changed++
		}
		if q.WithPayloads {
			m.Payload = t.Payload[:min(len(t.Payload), testedPayloadBytesMax)]
		}
		result.Outcomes[m.Outcome]++
		result.Messages = append(result.Messages, m)
	}
	result.Messages = mostTelling(result.Messages)
	return result
}

func shortenResult(text string) string {
	if len(text) <= testedResultBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:testedResultBytesMax], "") + "..."
}

// mostTelling keeps one message of each of the first topics: failures, then changes, then the latest.
func mostTelling(messages []v1.TestedMessage) (kept []v1.TestedMessage) {
	rank := func(m *v1.TestedMessage) int {
		switch {
		case m.Outcome == "quarantined":
			return 0
		case m.Before != "" && m.Outcome != "stored":
			return 1
		case m.Before != "":
			return 2
		}
		return 3
	}
	slices.SortFunc(messages, func(a, b v1.TestedMessage) int {
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.Received, a.Received))
	})
	for _, m := range messages {
		if len(kept) < ExamplesMax && !slices.ContainsFunc(kept, func(k v1.TestedMessage) bool { return k.Topic == m.Topic }) {
			kept = append(kept, m)
		}
	}
	return kept
}

// ExamplesMax bounds the examples of a trial.
const ExamplesMax = 20

// MappingChange has all mappings before and after a request.
type MappingChange struct{ Before, After map[string]string }
