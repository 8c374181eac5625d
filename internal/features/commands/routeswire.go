package commands

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// commandSpec is what the request asks for; p learns what is wrong with it.
func commandSpec(r *v1.CommandRequest, p *httpapi.Params) (spec *commandstate.Spec, timeout time.Duration) {
	spec = &commandstate.Spec{ID: r.ID, Name: r.Name, AtMostOnce: r.AtMostOnce}
	if key := p.Header("Idempotency-Key"); r.ID == "" && key != "" {
		sum := sha256.Sum256([]byte(key))
		spec.ID = v1.CommandIDOf(sum[:])
	} else if r.ID == "" {
		spec.ID = v1.NewCommandID()
	}
	switch given := min(len(r.Payload), 1) + min(len(r.Text), 1) + min(len(r.Binary), 1); {
	case given > 1:
		p.Problemf("payload, text and base64 are mutually exclusive: specify only one")
	case given == 0 && r.Name == "":
		p.Problemf("the command is empty: specify payload, text, base64 or name")
	case given == 0: // a client of MQTT 3.1.1 sees no name otherwise
		spec.Payload, spec.ContentType = fmt.Appendf(nil, `{"name":%q}`, r.Name), "application/json"
	case len(r.Payload) > 0:
		spec.Payload, spec.ContentType = r.Payload, cmp.Or(r.ContentType, "application/json")
	case r.Text != "":
		spec.Payload, spec.ContentType = []byte(r.Text), cmp.Or(r.ContentType, "text/plain")
	default:
		spec.Payload, spec.ContentType = r.Binary, cmp.Or(r.ContentType, "application/octet-stream")
	}
	if err := spec.Check(); err != nil {
		p.Problemf("%s", httpapi.WithoutKind(err, v1.ErrInvalid))
	} else if spec.Format() == "json" {
		if err := json.Unmarshal(spec.Payload, new(json.RawMessage)); err != nil {
			p.Problemf("the content is not valid JSON (%v): correct it, or use another content type", err)
		}
	}
	if r.Timeout == "" {
		return spec, commandstate.DefaultTimeout(spec.Payload)
	}
	timeout, err := duration.Parse(r.Timeout)
	if err != nil || timeout < time.Second || timeout > commandstate.TimeoutMax {
		p.Problemf("invalid timeout %q: use a duration from 1s to 30d, such as 30s or 12h", r.Timeout)
	}
	return spec, timeout
}

// commandDetails is what the audit log shows of a command. A payload may have a secret.
func commandDetails(spec *commandstate.Spec, timeout time.Duration) map[string]string {
	sum := sha256.Sum256(spec.Payload)
	return map[string]string{"command": spec.ID, "name": spec.Name, "timeout": timeout.String(), "bytes": strconv.Itoa(len(spec.Payload)), "sha256": hex.EncodeToString(sum[:])}
}

func describeCommand(c *commandstate.Command) v1.Command {
	optional := func(t int64) *v1.Time {
		if t == 0 {
			return nil
		}
		return (*v1.Time)(&t)
	}
	out := v1.Command{
		ID: c.ID, Device: c.Device, Name: c.Name, Status: c.Status.String(), Ended: c.Ended(), Topic: c.Topic(commandstate.Kinds[0]), AtMostOnce: c.AtMostOnce,
		Created: v1.Time(c.Created), Deadline: v1.Time(c.Deadline), Sent: optional(c.Sent), Acknowledged: optional(c.Acknowledged), Updated: v1.Time(c.Updated), Attempts: int(c.Attempts),
		ReasonCode: c.Code, Reason: c.Reason, Result: c.Result, Truncated: c.Cut,
	}
	if c.Status == commandstate.Delivered && c.Ended() { // its reason names the topic of the mapping
		out.Topic = ""
	}
	switch out.ContentType = c.ContentType; {
	case c.Format() == "json" && utf8.Valid(c.Payload):
		out.Payload = c.Payload
	case c.Format() == "" && utf8.Valid(c.Payload):
		out.Text = string(c.Payload)
	default:
		out.Binary = c.Payload
	}
	return out
}

func describeFleetCommand(id string, counts *commandstate.Counts) v1.FleetCommand {
	out := v1.FleetCommand{ID: id, Statuses: map[string]int{}}
	out.Devices, out.Open = counts.Total()
	for status, n := range counts {
		if n > 0 {
			out.Statuses[commandstate.Status(status).String()] = n
		}
	}
	return out
}

func addSent(f *v1.SentFleetCommand, id string, devices []string, outcomes []commandstate.Outcome) {
	for i, o := range outcomes {
		switch {
		case o == commandstate.Repeated:
			f.Repeated++
		case o == commandstate.Unknown:
			f.Created, f.Unknown = f.Created+1, f.Unknown+1
		case !o.Refused():
			f.Created++
		default:
			if f.Refused++; f.Refused <= refusalsNamed {
				f.Refusals = append(f.Refusals, v1.CommandRefusal{Device: devices[i], Reason: refusedCommand(o, devices[i], id).Detail})
			}
		}
	}
}
