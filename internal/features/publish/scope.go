package publish

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// scopeState is kept for the messages of one request.
type scopeState struct{ scanner *telemetry.Scanner }

// publish passes on the messages of the devices that a request may write.
func (s *routes) publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		s.Ingest.Publish(p, done)
		return
	}
	denial, err := s.denial(ctx, g, p)
	remaining := denial
	dropped := 0
	if denial != "" && p.Topic == "" {
		if dropped = dropOutsiders(g, p); dropped > 0 {
			remaining, err = s.denial(ctx, g, p)
		}
	}
	switch {
	case err != nil:
		done(telemetry.Result{Unknown: 1, Reason: "the groups of the devices are unavailable"})
	case remaining != "":
		done(telemetry.Result{Refused: max(1, len(p.Decoded)), Refusal: telemetry.RefusalDenied, Reason: denial})
	case dropped == 0:
		s.Ingest.Publish(p, done)
	default:
		s.Ingest.Publish(p, func(result telemetry.Result) {
			result.Refused += dropped
			result.Refusal = cmp.Or(result.Refusal, telemetry.RefusalDenied)
			result.Reason = cmp.Or(result.Reason, denial)
			done(result)
		})
	}
}

// denial says why a publish may not be stored, or returns "". It covers the messages that would be quarantined, too.
func (s *routes) denial(ctx context.Context, g *httpapi.GroupScope, p *telemetry.Publish) (string, error) {
	state := httpapi.Memo[scopeState](g)
	if state.scanner == nil {
		state.scanner = telemetry.NewScanner()
	}
	trial := *p
	trial.Payload = bytes.Clone(p.Payload)
	messages, err := trial.Messages(state.scanner, nil)
	if err != nil {
		return err.Error(), nil
	}
	devices := []string{p.Device}
	for i := range messages {
		devices = append(devices, messages[i].Device)
	}
	devices = slices.DeleteFunc(devices, func(id string) bool { return id == "" })
	i, err := g.FirstOutsider(ctx, devices)
	if err != nil || i < 0 {
		return "", err
	}
	s.noteOutsiders(g, p, devices[i:])
	return g.NotFound(devices[i]) + ": add it with sluice group add", nil
}

// outsidersNoted bounds the work for one publish with invented IDs.
const outsidersNoted = 16

// noteOutsiders records the refusal in the trace of each device. The device's own team can read that, so only the audit log names
// the sender and its groups.
func (s *routes) noteOutsiders(g *httpapi.GroupScope, p *telemetry.Publish, devices []string) {
	const cause = "the sender's token is limited to device groups, and the device is in none of them: add it with sluice group add"
	var noted []string
	for _, id := range devices {
		if g.Members[id] || len(noted) == outsidersNoted || slices.Contains(noted, id) {
			continue
		}
		noted = append(noted, id)
		s.Tracing.TraceRefusal(&telemetry.Publish{Device: id, Received: p.Received}, cause)
	}
	g.AuditRefusal(noted[0], g.NotFound(noted[0]))
}

// dropOutsiders removes and counts the messages of other devices, unless none would be left. Line protocol and remote write
// combine many devices in one publish, and one of them must not cost the others their readings.
func dropOutsiders(g *httpapi.GroupScope, p *telemetry.Publish) (dropped int) {
	if len(p.Decoded) > 0 {
		kept := slices.DeleteFunc(slices.Clone(p.Decoded), func(m telemetry.Message) bool { return !g.Members[m.Device] })
		if len(kept) > 0 {
			dropped = len(p.Decoded) - len(kept)
			p.Decoded = kept
		}
		return dropped
	}
	var kept []string
	all := gjson.ParseBytes(p.Payload).Array()
	for _, message := range all {
		if g.Members[message.Get("device_id").Str] {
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
func (s *routes) confineTopicMessage(ctx context.Context, m *clients.TopicMessage) {
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return
	}
	m.Check = func(p *telemetry.Publish) error {
		denial, err := s.denial(ctx, g, p)
		if denial != "" {
			return &httpapi.TopicError{Status: http.StatusForbidden, Reason: denial}
		}
		return err
	}
}
