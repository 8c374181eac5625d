package tracing

import (
	"context"
	"encoding/json"
	"math"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/deadletters"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// loginsShown is how many refused logins of a client a node adds, of as many addresses.
	loginsShown = 8
	// sameLogin is how far apart the broker and the login may have noted one refusal, in microseconds: who guesses is kept waiting.
	sameLogin = 30_000_000
	// lettersMax is how many dead letters of a device are looked at. Each is one reading.
	lettersMax = 1000
)

// refusals are those of one node. The login and the policies know causes and remedies that the broker does not.
func (t *nodeTrace) refusals(node telemetry.NodeID) (out []v1.TracedRefusal) {
	for _, r := range t.Logins[:min(len(t.Logins), loginsShown)] {
		out = append(out, v1.TracedRefusal{
			Kind: trace.Login.String(), Reason: r.Cause, Remedy: r.Remedy, Count: r.Count, Last: v1.Time(r.Last), Node: node, Client: r.Client, Address: r.Address,
		})
	}
	for _, r := range t.Refusals {
		if r.Kind == trace.Login && slices.ContainsFunc(t.Logins, func(l devices.Refusal) bool { return l.Last <= r.Last && r.Last-l.Last < sameLogin }) {
			continue
		}
		out = append(out, v1.TracedRefusal{
			Kind: r.Kind.String(), Reason: r.Reason, Remedy: t.remedy(&r), Count: r.Count, Last: v1.Time(r.Last), Node: node, Client: r.Client, Topic: r.Topic, Address: r.Address,
		})
	}
	return out
}

// remedy is what the policies say of a refusal.
func (t *nodeTrace) remedy(r *trace.Refusal) string {
	for _, d := range t.Denied {
		switch {
		case d.DryRun || d.Client != r.Client || d.Topic != r.Topic || r.Kind != trace.Login && r.Kind != trace.Publish:
		case d.Rule != "":
			return "change the policy that denies it: " + d.Rule
		case d.Missing != "":
			return "add to a policy: " + d.Missing
		}
	}
	return ""
}

type foundLetters struct {
	list []v1.DeadLetter
	err  error
}

// lettersOf asks the database, if there is one, while the caller asks the nodes.
func (b *Service) lettersOf(ctx context.Context, q *TraceQuery) <-chan foundLetters {
	found := make(chan foundLetters, 1)
	if b.Database == nil {
		found <- foundLetters{}
		return found
	}
	go func() {
		ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
		defer cancel()
		list, err := deadletters.Letters{DB: b.Database}.DeadLetters(ctx, deadletters.DeadLetterQuery{Device: q.Device, From: q.From, To: math.MaxInt64, Limit: lettersMax})
		found <- foundLetters{list, err}
	}()
	return found
}

// addLetters marks the messages of which the database has refused a row, and counts all letters by their reason.
func addLetters(out *v1.Trace, letters []v1.DeadLetter) {
	counted := map[string]int{} // place in out.Refusals, by SQLSTATE
	for i := range letters {    // the latest first
		l := &letters[i]
		at, ok := counted[l.SQLState]
		if !ok {
			at = len(out.Refusals)
			counted[l.SQLState] = at
			out.Refusals = append(out.Refusals, v1.TracedRefusal{
				Kind: v1.TraceDeadLetter, Reason: l.Reason, Last: l.Created, Remedy: "sluice deadletter list --device " + out.Device,
			})
		}
		out.Refusals[at].Count++
		var row struct {
			Micros   int64 `json:"time_us"`
			Received int64 `json:"received_us"`
		}
		if l.Kind != "reading" || json.Unmarshal(l.Content, &row) != nil {
			continue
		}
		for k := range out.Messages {
			m := &out.Messages[k]
			if (m.Outcome == v1.TraceStored || m.Outcome == v1.TraceCommitted) && int64(m.Received) == row.Received && (m.Time == nil || int64(*m.Time) == row.Micros) {
				m.Outcome, m.Reason = v1.TraceDeadLetter, l.Reason
			}
		}
	}
	if len(letters) == lettersMax {
		out.Warnings = append(out.Warnings, "the device has too many dead letters to check, so older messages may be shown as stored even if some of their rows were rejected")
	}
}
