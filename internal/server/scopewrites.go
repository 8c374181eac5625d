package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// publish passes on the messages of the devices that a request may write.
func (s *Server) publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	g := groupsOf(ctx)
	if g == nil {
		s.backend.Ingest.Publish(p, done)
		return
	}
	denial, err := g.denial(ctx, p)
	remaining := denial
	dropped := 0
	if denial != "" && p.Topic == "" {
		if dropped = g.dropOutsiders(p); dropped > 0 {
			remaining, err = g.denial(ctx, p)
		}
	}
	switch {
	case err != nil:
		done(telemetry.Result{Unknown: 1, Reason: "the groups of the devices are unavailable"})
	case remaining != "":
		done(telemetry.Result{Refused: max(1, len(p.Decoded)), Refusal: telemetry.RefusalDenied, Reason: denial})
	case dropped == 0:
		s.backend.Ingest.Publish(p, done)
	default:
		s.backend.Ingest.Publish(p, func(result telemetry.Result) {
			result.Refused += dropped
			result.Refusal = cmp.Or(result.Refusal, telemetry.RefusalDenied)
			result.Reason = cmp.Or(result.Reason, denial)
			done(result)
		})
	}
}

// denial says why a publish may not be stored, or returns "". It covers the messages that would be quarantined, too.
func (g *groupScope) denial(ctx context.Context, p *telemetry.Publish) (string, error) {
	if g.scanner == nil {
		g.scanner = telemetry.NewScanner()
	}
	trial := *p
	trial.Payload = bytes.Clone(p.Payload)
	messages, err := trial.Messages(g.scanner, nil)
	if err != nil {
		return err.Error(), nil
	}
	devices := []string{p.Device}
	for i := range messages {
		devices = append(devices, messages[i].Device)
	}
	devices = slices.DeleteFunc(devices, func(id string) bool { return id == "" })
	i, err := g.outsider(ctx, devices)
	if err != nil || i < 0 {
		return "", err
	}
	g.noteOutsiders(p, devices[i:])
	return g.notFound(devices[i]) + ": add it with sluice group add", nil
}

// outsidersNoted bounds the work for one publish with invented IDs.
const outsidersNoted = 16

// noteOutsiders records the refusal in the trace of each device. The device's own team can read that, so only the audit log names
// the sender and its groups.
func (g *groupScope) noteOutsiders(p *telemetry.Publish, devices []string) {
	const cause = "the sender's token is limited to device groups, and the device is in none of them: add it with sluice group add"
	var noted []string
	for _, id := range devices {
		if g.members[id] || len(noted) == outsidersNoted || slices.Contains(noted, id) {
			continue
		}
		noted = append(noted, id)
		ingestBackend{g.server}.TraceRefusal(&telemetry.Publish{Device: id, Received: p.Received}, cause)
	}
	g.auditRefusal(noted[0], g.notFound(noted[0]))
}

func (g *groupScope) auditRefusal(target, cause string) {
	act := g.act
	act.Action = "publish"
	act.Target = target
	g.server.backend.Audit.Refuse(act, cause)
}

// dropOutsiders removes and counts the messages of other devices, unless none would be left. Line protocol and remote write
// combine many devices in one publish, and one of them must not cost the others their readings.
func (g *groupScope) dropOutsiders(p *telemetry.Publish) (dropped int) {
	if len(p.Decoded) > 0 {
		kept := slices.DeleteFunc(slices.Clone(p.Decoded), func(m telemetry.Message) bool { return !g.members[m.Device] })
		if len(kept) > 0 {
			dropped = len(p.Decoded) - len(kept)
			p.Decoded = kept
		}
		return dropped
	}
	var kept []string
	all := gjson.ParseBytes(p.Payload).Array()
	for _, message := range all {
		if g.members[message.Get("device_id").Str] {
			kept = append(kept, message.Raw)
		}
	}
	if len(kept) == 0 || !json.Valid(p.Payload) {
		return 0
	}
	p.Payload = []byte("[" + strings.Join(kept, ",") + "]")
	return len(all) - len(kept)
}

// confineTopicMessage refuses the telemetry of devices outside the groups of the sender.
func confineTopicMessage(ctx context.Context, m *TopicMessage) {
	g := groupsOf(ctx)
	if g == nil {
		return
	}
	m.Check = func(p *telemetry.Publish) error {
		denial, err := g.denial(ctx, p)
		if denial != "" {
			return &TopicError{Status: http.StatusForbidden, Reason: denial}
		}
		return err
	}
}
