package diagnosis

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Unread describes a topic that nothing stores or reads. rule names the mapping rule that covers it, if any.
// topics lists the unread topics of the cluster, and own those of the same client.
func Unread(s *trace.Sample, rule string, topics, own []string) v1.Reason {
	r := v1.Reason{Cause: v1.CauseUnreadTopic, ID: s.Sender, Topic: s.Topic, Messages: s.Count, Last: v1.Time(s.Last)}
	r.Text = "Nothing stores or reads its messages on the topic " + s.Topic + "."
	if rule != "" {
		r.Next = fmt.Sprintf("The mapping %s matches, but finds no reading. Check its paths with `sluice mapping test`.", rule)
		return r
	}
	msg := mapping.Message{Topic: s.Topic, Payload: s.Payload, Client: s.Client, Received: s.Last}
	r.Mapping = suggest(msg, topics, own)
	switch doubt := mapping.Doubt(msg, topics); {
	case r.Mapping == nil && doubt != "":
		r.Next = "No mapping is suggested. " + doubt
	case r.Mapping == nil:
		r.Next = "Publish to `devices/ID/telemetry`, or write a mapping for this topic. A rule with `ignore: true` hides it."
	case mapping.IsNative(s.Payload) && !r.Mapping.Ready:
		r.Next = fmt.Sprintf("The payload is right: publish it to `devices/%s/telemetry`, or add the suggested mapping.", r.Mapping.Device)
	default:
		r.Next = install(r.Mapping)
	}
	return r
}

func suggest(msg mapping.Message, topics, own []string) *v1.SuggestedMapping {
	return (*v1.SuggestedMapping)(mapping.SuggestForSender(msg, topics, append(own, msg.Topic)))
}

func install(m *v1.SuggestedMapping) string {
	if m.Ready {
		return fmt.Sprintf("Add the built-in mapping: `sluice mapping set --ready %s`.", m.Name)
	}
	return fmt.Sprintf("Check the suggested mapping and add it: `sluice mapping set %s --rules FILE`.", m.Name)
}

// Quarantined describes a refused payload. mapped says that a rule covers its topic.
func Quarantined(q *v1.Quarantined, mapped bool) v1.Reason {
	r := v1.Reason{Cause: v1.CausePayloadRefused, ID: q.Device, Topic: q.Topic, Last: q.Received, Quarantined: q.ID}
	r.Text = "A message is in quarantine: " + strings.TrimSuffix(q.Reason, ".") + "."
	r.Next = "Correct the payload, its mapping or the policy."
	if !mapped && q.Topic != "" && len(q.Payload) > 0 {
		r.Mapping = suggest(mapping.Message{Topic: q.Topic, Payload: q.Payload, Client: q.Device, Received: int64(q.Received)}, nil, nil)
	}
	if r.Mapping != nil {
		r.Next = install(r.Mapping)
	}
	r.Next += fmt.Sprintf(" Then run `sluice quarantine replay %s`, or drop the message.", q.ID)
	return r
}

// Merged describes a payload whose sources share a series.
func Merged(s *trace.Sample) v1.Reason {
	return v1.Reason{
		Cause: v1.CauseMergedSeries, ID: s.Sender, Topic: s.Topic, Last: v1.Time(s.Last),
		Text: "Several sources are stored as one series: " + s.Text + ".",
		Next: "In the mapping, " + mapping.MergeRemedy + ".",
	}
}

// Lost describes a message that was acknowledged, but not stored in full.
func Lost(cause v1.Cause, s *trace.Sample) v1.Reason {
	return v1.Reason{
		Cause: cause, ID: s.Sender, Last: v1.Time(s.Last),
		Text: "A message was not stored in full: " + s.Text + ".",
		Next: "If you need the value, correct the payload or its mapping.",
	}
}

// Clock describes timestamps that are far from the time of receipt.
func Clock(s *trace.Sample) v1.Reason {
	r := v1.Reason{Cause: v1.CauseWrongClock, ID: s.Sender, Last: v1.Time(s.Last)}
	r.Next = "Set the device's clock and time zone, or omit the timestamp. In a mapping, set `time_zone`."
	switch skew := duration.Approximate(s.Skew.Abs().Round(time.Minute)); {
	case s.Skew > 0:
		r.Text = "Its clock is " + skew + " ahead, unless it sends planned values. Such readings are stored in the future, and do not become latest values."
	case s.Skew < 0:
		r.Text = "Its readings arrive " + skew + " after their timestamps. Its clock is behind, unless it sends a backlog."
	default:
		r.Text = "Its clock is not set, so its readings get the time of receipt."
	}
	return r
}

// Refused describes a rejection. It returns false for an unrouted publish, which Unread covers.
func Refused(id string, t *v1.TracedRefusal) (v1.Reason, bool) {
	r := v1.Reason{ID: id, Topic: t.Topic, Last: t.Last}
	switch t.Kind {
	case trace.Login.String():
		r.Cause = v1.CauseLoginRefused
		r.Text = "Its login was refused"
		r.Next = "Check its client ID and credentials: `sluice clients refusals` has the details."
	case trace.Publish.String():
		r.Cause = v1.CausePublishRefused
		r.Text = "A publish to " + cmp.Or(t.Topic, "the HTTP API") + " was refused"
		r.Next = "Correct the topic, the message or the policy, and send it again."
	case trace.Connection.String():
		r.Cause = v1.CauseDisconnected
		r.Text = "The cluster closed its connection"
		r.Next = "Check its credentials, network and keep-alive, and that no other device uses its client ID."
	case v1.TraceDeadLetter:
		r.Cause = v1.CauseNotStored
		r.Text = "The database rejected its rows"
	default:
		return r, false
	}
	r.Text += ": " + t.Reason + "."
	r.Next = cmp.Or(t.Remedy, r.Next)
	return r, true
}
