package state

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Limits. They are the same on every replica, so they are no configuration.
const (
	NameBytesMax    = 64        // of ids and names; what firmware for AWS reserves for an execution id
	PayloadBytesMax = 128 << 10 // the largest message that devices built for AWS take
	ResultBytesMax  = 128 << 10
	CodeBytesMax    = 64
	ReasonBytesMax  = 1024
	OpenMax         = 1000     // commands of one device that have not ended
	BytesMax        = 64 << 20 // of all commands of a shard: some 200,000 small ones
	TimeoutMax      = 30 * 24 * time.Hour
	KeepFor         = 7 * 24 * time.Hour
	KeepMin         = 10 * time.Minute // longer than any client repeats a request

	contentTypeBytesMax = 128
)

// Status is how far a command has come. The numbers are in snapshots.
type Status byte

// The statuses; those from Succeeded on are ends.
const (
	Waiting    Status = iota // no connection has taken it
	Sent                     // a connection has; whether the device has it is not known
	Delivered                // the client has acknowledged the message
	InProgress               // the device says so
	Succeeded
	Failed
	Rejected
	TimedOut
	Canceled

	Statuses = int(iota) // how many there are
)

var statusNames = [Statuses]string{"WAITING", "SENT", "DELIVERED", "IN_PROGRESS", "SUCCEEDED", "FAILED", "REJECTED", "TIMED_OUT", "CANCELED"}

func (s Status) String() string { return statusNames[s] }

// Ended reports whether nothing is waited for any more.
func (s Status) Ended() bool { return s >= Succeeded }

// Reportable reports whether a device may say it.
func (s Status) Reportable() bool { return s >= InProgress && s <= TimedOut }

// ParseStatus reads the name of a status, in any case.
func ParseStatus(name string) (Status, bool) {
	for s, known := range statusNames {
		if strings.EqualFold(name, known) {
			return Status(s), true
		}
	}
	return 0, false
}

// Codes of the reasons that the cluster gives. The dollar tells them from those of devices, as on AWS.
const (
	CodeNoResponse    = "$NO_RESPONSE_FROM_DEVICE"
	CodeNotDelivered  = "$NOT_DELIVERED"
	CodeUndeliverable = "$UNDELIVERABLE"
	CodeCanceled      = "$CANCELED"
	CodeRetired       = "$RETIRED"
	CodeRestored      = "$RESTORED"
)

// Spec is what is sent. The commands of a fleet share one, and it never changes.
type Spec struct {
	ID          string
	Name        string // what kind of command it is; may be empty
	ContentType string
	Payload     []byte
	AtMostOnce  bool // it is not sent again when it is not known whether it has arrived
}

// ValidName reports whether a text can be the id or the name of a command.
func ValidName(s string) bool {
	return s != "" && len(s) <= NameBytesMax && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '_' && c != '-'
	})
}

// NameRule is ValidName in words.
const NameRule = "1 to 64 characters from A-Z a-z 0-9 _ -"

// Check returns a device.ErrInvalid that names what is wrong.
func (s *Spec) Check() error {
	switch {
	case !ValidName(s.ID):
		return fmt.Errorf("invalid command id %.80q: use %s: %w", s.ID, NameRule, device.ErrInvalid)
	case s.Name != "" && !ValidName(s.Name):
		return fmt.Errorf("invalid command name %.80q: use %s: %w", s.Name, NameRule, device.ErrInvalid)
	case len(s.Payload) > PayloadBytesMax:
		return fmt.Errorf("the payload is %d bytes, the limit for a command is %d: send a download URL instead: %w", len(s.Payload), PayloadBytesMax, device.ErrInvalid)
	case len(s.ContentType) > contentTypeBytesMax || strings.ContainsFunc(s.ContentType, func(c rune) bool { return c < ' ' || c > '~' }):
		return fmt.Errorf("invalid content type %.140q: use up to %d ASCII characters, such as application/json: %w", s.ContentType, contentTypeBytesMax, device.ErrInvalid)
	}
	return nil
}

func (s *Spec) equal(t *Spec) bool {
	return s == t || s.ID == t.ID && s.Name == t.Name && s.ContentType == t.ContentType && s.AtMostOnce == t.AtMostOnce && bytes.Equal(s.Payload, t.Payload)
}

// Format is the last level of the topics of a command: json, cbor, or empty for any other content.
func (s *Spec) Format() string {
	media, _, _ := strings.Cut(s.ContentType, ";")
	switch strings.ToLower(strings.TrimSpace(media)) {
	case "application/json":
		return "json"
	case "application/cbor":
		return "cbor"
	}
	return ""
}

func (s *Spec) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendString(b, s.ID), s.Name), s.ContentType)
	return wire.AppendBool(wire.AppendString(b, s.Payload), s.AtMostOnce)
}

func readSpec(r *wire.Reader) *Spec {
	return &Spec{ID: r.String(), Name: r.String(), ContentType: r.String(), Payload: own(r.Blob()), AtMostOnce: r.Bool()}
}

// own is a copy that does not keep an entry of the log in memory.
func own(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return bytes.Clone(b)
}

// Command is a Spec for one device. Times are microseconds, 0 for never. One that is in a State is not changed, but replaced.
type Command struct {
	*Spec
	Device string
	Seq    uint64 // index of the entry that has made it: the order of the commands of a device

	Created, Deadline, Updated int64
	Sent                       int64 // when it was first taken
	Acknowledged               int64 // when it became known that the device has it

	Code, Reason string
	Result       []byte // JSON

	holder uint64 // the connection that has taken it, while it is Sent; 0: it is not sent again
	due    int64  // of its timer

	Attempts uint32 // how often it was taken, and not given back
	Status   Status
	Reported bool // no report can change the status
	Cut      bool // in a list: payload or result are left out
}

func (c *Command) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, c.Device), c.Seq)
	for _, t := range [...]int64{c.Created, c.Deadline, c.Updated, c.Sent, c.Acknowledged, c.due} {
		b = wire.AppendInt(b, t)
	}
	b = wire.AppendString(wire.AppendString(wire.AppendString(b, c.Code), c.Reason), c.Result)
	b = wire.AppendUint(wire.AppendUint(b, c.holder), uint64(c.Attempts))
	return wire.AppendBool(wire.AppendBool(append(b, byte(c.Status)), c.Reported), c.Cut)
}

func readCommand(r *wire.Reader, spec *Spec) *Command {
	return &Command{
		Spec: spec, Device: r.String(), Seq: r.Uint(),
		Created: r.Int(), Deadline: r.Int(), Updated: r.Int(), Sent: r.Int(), Acknowledged: r.Int(), due: r.Int(),
		Code: r.String(), Reason: r.String(), Result: own(r.Blob()),
		holder: r.Uint(), Attempts: uint32(r.Uint()), Status: readStatus(r), Reported: r.Bool(), Cut: r.Bool(),
	}
}

func readStatus(r *wire.Reader) Status {
	s := r.Byte()
	if int(s) >= Statuses {
		r.Fail()
		return 0
	}
	return Status(s)
}

// appendCommands encodes commands for a response, each with its Spec.
func appendCommands(b []byte, list ...*Command) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, c := range list {
		b = c.append(c.Spec.append(b))
	}
	return b
}

func readCommands(r *wire.Reader) []*Command {
	list := make([]*Command, r.Count(1))
	for i := range list {
		list[i] = readCommand(r, readSpec(r))
	}
	return list
}

// ReadCommands reads the response to a [Selection] and to [Cancel].
func ReadCommands(response []byte) ([]*Command, error) {
	r := wire.NewReader(response)
	return readCommands(r), r.Err()
}
