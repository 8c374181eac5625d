package otlp

import (
	"encoding/binary"
	"math/rand/v2"
	"strings"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// stepsOfPart is how many spans a message has: gather, commit, score and flush.
const stepsOfPart = 4

type attributes = []*commonpb.KeyValue

// valid makes a text one that protobuf takes: a single bad byte would fail the whole batch.
func valid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// texts are attributes from keys and values in turn, without those that are empty.
func texts(pairs ...string) attributes {
	out := make(attributes, 0, len(pairs)/2+2)
	for ; len(pairs) > 0; pairs = pairs[2:] {
		if pairs[1] != "" {
			out = append(out, &commonpb.KeyValue{Key: pairs[0], Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: valid(pairs[1])}}})
		}
	}
	return out
}

func number(key string, n int64) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: n}}}
}

// request is an ExportTraceServiceRequest, which has the same bytes.
func (c *Config) request(spans []*tracepb.Span) *tracepb.TracesData {
	resource := texts("service.name", "sluice", "service.version", c.Version, "service.instance.id", c.Node, obs.KeyNode, c.Node, obs.KeyZone, c.Zone)
	return &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource:   &resourcepb.Resource{Attributes: resource},
		ScopeSpans: []*tracepb.ScopeSpans{{Scope: &commonpb.InstrumentationScope{Name: "sluice", Version: c.Version}, Spans: spans}},
	}}}
}

// newSpan takes times in nanoseconds. Two of them may be by different clocks, so that the end is not always after the start.
func newSpan(name string, traceID, parent []byte, start, end int64, attrs attributes) *tracepb.Span {
	return &tracepb.Span{
		Name: name, TraceId: traceID, ParentSpanId: parent, SpanId: binary.LittleEndian.AppendUint64(nil, rand.Uint64()|1), Kind: tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(start), EndTimeUnixNano: uint64(max(start, end)), Attributes: attrs,
	}
}

// outcomeOf is the worst outcome among the messages of a publish.
func outcomeOf(r *telemetry.Result) telemetry.Outcome {
	switch {
	case r.Unknown > 0:
		return telemetry.Unknown
	case r.Refused > 0:
		return telemetry.Refused
	case r.Quarantined > 0:
		return telemetry.Quarantined
	case r.Applied == 0 && r.Duplicate > 0:
		return telemetry.Duplicate
	}
	return telemetry.Applied
}

// deviceOf is the device of a publish, if it has only one.
func deviceOf(s *trace.Span) string {
	if s.Device == "" && len(s.Parts) == 1 {
		return s.Parts[0].Device
	}
	return s.Device
}

func publishSpan(s *trace.Span) *tracepb.Span {
	r, outcome := &s.Result, outcomeOf(&s.Result)
	attrs := texts(obs.KeyDevice, deviceOf(s), obs.KeyClient, s.Client, obs.KeyTopic, s.Topic, obs.KeyVia, s.Via.String(), obs.KeyOutcome, outcome.String(), obs.KeyReason, r.Reason)
	attrs = append(attrs, number(obs.KeyMessages, int64(r.Applied+r.Duplicate+r.Quarantined+r.Refused+r.Unknown)))
	span := newSpan("publish", s.Trace[:], nil, 1000*s.Received, 1000*s.Ended, attrs)
	span.Kind = tracepb.Span_SPAN_KIND_SERVER
	if s.Parent != [8]byte{} {
		span.ParentSpanId = s.Parent[:]
	}
	if outcome != telemetry.Applied && outcome != telemetry.Duplicate {
		span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: valid(strings.TrimSuffix(outcome.String()+": "+r.Reason, ": "))}
	}
	return span
}

func place(device string, shard telemetry.ShardID, index uint64) attributes {
	return append(texts(obs.KeyDevice, device), number(obs.KeyShard, int64(shard)), number(obs.KeyIndex, int64(index)))
}

// stepSpans are the steps of a message up to its answer. All are by the clock of this node: the leader tells only how long it took
// to score, which is drawn at the end.
func stepSpans(root *tracepb.Span, s *trace.Span, p *trace.Part) []*tracepb.Span {
	if p.Index == 0 {
		return nil
	}
	attrs := place(p.Device, p.Shard, p.Index)
	sealed, answered := 1000*max(p.Sealed, s.Received), 1000*p.Answered
	committed := max(sealed, answered-int64(p.Took))
	return []*tracepb.Span{
		newSpan("gather", root.TraceId, root.SpanId, 1000*s.Received, sealed, attrs),
		newSpan("commit", root.TraceId, root.SpanId, sealed, committed, attrs),
		newSpan("score", root.TraceId, root.SpanId, committed, answered, attrs),
	}
}

func flushSpan(u unflushed, at int64) *tracepb.Span {
	return newSpan("flush", u.trace[:], u.parent[:], 1000*u.since, 1000*at, place(u.device, u.shard, u.index))
}
