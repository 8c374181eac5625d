package api

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/device/commands"
	"github.com/sluice-iot/sluice/device/targets"
	"github.com/sluice-iot/sluice/internal/clock"
)

// CommandTimeoutDefault is how long a command is open whose sender says nothing.
const CommandTimeoutDefault = time.Hour

// CommandContent is what the device gets: one of the first three. Without any it is {"name":NAME}.
type CommandContent struct {
	Payload     json.RawMessage `json:"payload,omitempty" doc:"any JSON, which is sent as such"`
	Text        string          `json:"text,omitempty" doc:"sent as it is"`
	Binary      []byte          `json:"base64,omitempty" doc:"bytes"`
	ContentType string          `json:"content_type,omitempty" doc:"application/json and application/cbor have topics of their own; default: application/json, text/plain or application/octet-stream"`
}

// CommandRequest is the body of POST /api/v1/devices/{id}/commands.
type CommandRequest struct {
	ID   string `json:"id,omitempty" doc:"1 to 64 of A-Z a-z 0-9 _ -; a device gets one command of an id, however often it is sent. Default: a new one"`
	Name string `json:"name,omitempty" doc:"what kind of command it is, for lists and events; the same characters" example:"reboot"`
	CommandContent
	Timeout    string `json:"timeout,omitempty" doc:"the deadline, from now: 30s, 12h, 30d at most; default: 1h"`
	AtMostOnce bool   `json:"at_most_once,omitempty" doc:"do not send it again when the connection ends before the device has acknowledged it"`
}

// FleetCommandRequest is the body of POST /api/v1/commands.
type FleetCommandRequest struct {
	CommandRequest
	Targets targets.Set `json:"targets"`
}

// NewCommandID returns an id that no other command has. It has the form of a UUID, as devices built for AWS expect it.
func NewCommandID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails, crypto/rand says
	return commandIDOf(b[:])
}

func commandIDOf(b []byte) string {
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// spec is what the request asks for; p learns what is wrong with it.
func (r *CommandRequest) spec(p *params) (spec *commands.Spec, timeout time.Duration) {
	spec = &commands.Spec{ID: r.ID, Name: r.Name, AtMostOnce: r.AtMostOnce}
	if key := p.header("Idempotency-Key"); r.ID == "" && key != "" {
		sum := sha256.Sum256([]byte(key))
		spec.ID = commandIDOf(sum[:])
	} else if r.ID == "" {
		spec.ID = NewCommandID()
	}
	switch given := min(len(r.Payload), 1) + min(len(r.Text), 1) + min(len(r.Binary), 1); {
	case given > 1:
		p.problem("a command has one of payload, text and base64: leave the others out")
	case given == 0 && r.Name == "":
		p.problem("the command is empty: give it a payload, a text, base64 or a name")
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
		p.problem("%s", withoutKind(err, ErrInvalid))
	} else if spec.Format() == "json" {
		if err := json.Unmarshal(spec.Payload, new(json.RawMessage)); err != nil {
			p.problem("the content is no JSON, which its type says (%v): mend it, or name another type", err)
		}
	}
	if r.Timeout == "" {
		return spec, CommandTimeoutDefault
	}
	timeout, err := clock.ParseDuration(r.Timeout)
	if err != nil || timeout < time.Second || timeout > commands.TimeoutMax {
		p.problem("timeout %q is no time from 1s to 30d: use one, such as 30s or 12h", r.Timeout)
	}
	return spec, timeout
}

// commandDetails is what the audit log shows of a command. A payload may have a secret.
func commandDetails(spec *commands.Spec, timeout time.Duration) map[string]string {
	sum := sha256.Sum256(spec.Payload)
	return map[string]string{"command": spec.ID, "name": spec.Name, "timeout": timeout.String(), "bytes": strconv.Itoa(len(spec.Payload)), "sha256": hex.EncodeToString(sum[:])}
}

// Command is a command to one device, and what became of it.
type Command struct {
	ID     string `json:"id"`
	Device string `json:"device_id"`
	Name   string `json:"name,omitempty"`
	Status string `json:"status" enum:"WAITING,SENT,DELIVERED,IN_PROGRESS,SUCCEEDED,FAILED,REJECTED,TIMED_OUT,CANCELED"`
	Ended  bool   `json:"ended" doc:"nothing is waited for any more"`
	Topic  string `json:"topic" doc:"on which the device gets it"`
	CommandContent
	AtMostOnce bool `json:"at_most_once,omitempty"`

	Created      Time  `json:"created"`
	Deadline     Time  `json:"deadline"`
	Sent         *Time `json:"sent,omitempty" doc:"when it was first given to a connection; without it, the device has not got it"`
	Acknowledged *Time `json:"acknowledged,omitempty" doc:"when it became known that the device has it"`
	Updated      Time  `json:"updated"`
	Attempts     int   `json:"attempts" doc:"how often it was given to a connection"`

	ReasonCode string          `json:"reason_code,omitempty" doc:"of the device; those of the cluster begin with $"`
	Reason     string          `json:"reason,omitempty"`
	Result     json.RawMessage `json:"result,omitempty" doc:"any JSON"`

	Truncated     bool `json:"truncated,omitempty" doc:"in a list: content or result have more than 1 KiB and are left out"`
	UnknownDevice bool `json:"unknown_device,omitempty" doc:"in the answer to sending: the device has no telemetry, attributes, credentials or session of its name"`
}

func describeCommand(c *commands.Command) Command {
	optional := func(t int64) *Time {
		if t == 0 {
			return nil
		}
		return (*Time)(&t)
	}
	out := Command{
		ID: c.ID, Device: c.Device, Name: c.Name, Status: c.Status.String(), Ended: c.Status.Ended(), Topic: c.Topic(commands.Kinds[0]), AtMostOnce: c.AtMostOnce,
		Created: Time(c.Created), Deadline: Time(c.Deadline), Sent: optional(c.Sent), Acknowledged: optional(c.Acknowledged), Updated: Time(c.Updated), Attempts: int(c.Attempts),
		ReasonCode: c.Code, Reason: c.Reason, Result: c.Result, Truncated: c.Cut,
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

// CommandList answers GET /api/v1/commands.
type CommandList struct {
	Commands []Command `json:"commands" nullable:"false"`
	Next     string    `json:"next,omitempty" doc:"cursor of the next page, absent on the last"`
}

func (l CommandList) writeJSON(w io.Writer) error {
	return writeList(w, "commands", l.Commands, l.Next)
}

// FleetCommand is how far the devices have come that have a command of one id.
type FleetCommand struct {
	ID       string         `json:"id"`
	Devices  int            `json:"devices"`
	Open     int            `json:"open" doc:"for how many of them it has not ended"`
	Statuses map[string]int `json:"statuses" doc:"devices by the status of their command"`
}

func describeFleetCommand(id string, counts *commands.Counts) FleetCommand {
	out := FleetCommand{ID: id, Statuses: map[string]int{}}
	out.Devices, out.Open = counts.Total()
	for status, n := range counts {
		if n > 0 {
			out.Statuses[commands.Status(status).String()] = n
		}
	}
	return out
}

// SentFleetCommand answers POST /api/v1/commands.
type SentFleetCommand struct {
	FleetCommand
	Created  int              `json:"created" doc:"devices that have got it by this request"`
	Repeated int              `json:"repeated" doc:"devices that had it already"`
	Unknown  int              `json:"unknown" doc:"of those created: devices without telemetry, attributes, credentials or a session of their name"`
	Refused  int              `json:"refused" doc:"devices that do not have it"`
	Refusals []CommandRefusal `json:"refusals,omitempty" doc:"the first 100 of those"`
}

// CommandRefusal is why a device has not got a command.
type CommandRefusal struct {
	Device string `json:"device_id"`
	Reason string `json:"reason"`
}

func (f *SentFleetCommand) add(id string, devices []string, outcomes []commands.Outcome) {
	for i, o := range outcomes {
		switch {
		case o == commands.Repeated:
			f.Repeated++
		case o == commands.Unknown:
			f.Created, f.Unknown = f.Created+1, f.Unknown+1
		case !o.Refused():
			f.Created++
		default:
			if f.Refused++; f.Refused <= refusalsNamed {
				f.Refusals = append(f.Refusals, CommandRefusal{devices[i], refusedCommand(o, devices[i], id).Detail})
			}
		}
	}
}
