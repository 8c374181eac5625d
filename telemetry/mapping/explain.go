package mapping

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Explanation is what the rules make of one message.
type Explanation struct {
	Topic    string
	Rule     string // "MAPPING, line N"; "" where no rule matches
	Ignored  bool   // the rule says that there is nothing to read
	Payload  []byte // the array of telemetry; nil without any
	Messages []telemetry.Message
	LeftOut  []LeftOut
	Reason   string // why the whole payload goes to quarantine
}

// LeftOut is a value that gives no reading.
type LeftOut struct{ Path, Why string }

// Explain says what would become of a message, without doing it.
func (m *Mapper) Explain(msg Message) Explanation {
	e := Explanation{Topic: msg.Topic}
	r := m.rules.Load().ruleFor(msg.Topic, msg.Payload)
	if r == nil {
		return e
	}
	e.Rule, e.Ignored = fmt.Sprintf("%s, line %d", r.file, r.line), r.ignore
	if r.passes(msg.Payload) {
		return e
	}
	p := telemetry.Publish{Topic: msg.Topic, Payload: msg.Payload, Received: msg.Received}
	switch m.read(r, &msg, &p, func(path, why string) { e.LeftOut = append(e.LeftOut, LeftOut{path, why}) }) {
	case outcomeUnreadable:
		e.Reason, e.LeftOut = p.Quarantine, nil
	case outcomeMapped:
		var err error
		e.Payload = p.Payload
		if e.Messages, err = p.Messages(telemetry.NewScanner(), nil); err != nil {
			e.Reason = err.Error()
		}
	}
	return e
}

// Write prints the explanation for a person.
func (e *Explanation) Write(w io.Writer) error {
	var b strings.Builder
	b.WriteString(e.Topic)
	switch {
	case e.Rule == "":
		b.WriteString("  no rule: for subscribers only\n")
	case e.Ignored:
		fmt.Fprintf(&b, "  (%s) ignored: for subscribers only\n", e.Rule)
	case e.Reason != "":
		fmt.Fprintf(&b, "  (%s)\n  quarantine: %s\n", e.Rule, e.Reason)
	case len(e.Messages) == 0:
		fmt.Fprintf(&b, "  (%s) no readings: for subscribers only\n", e.Rule)
	default:
		fmt.Fprintf(&b, "  (%s)\n", e.Rule)
	}
	for i := range e.Messages {
		writeMessage(&b, &e.Messages[i])
	}
	for _, l := range e.LeftOut {
		fmt.Fprintf(&b, "  skipped: %s: %s\n", l.Path, l.Why)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func writeMessage(b *strings.Builder, m *telemetry.Message) {
	if m.Reason != "" {
		fmt.Fprintf(b, "  quarantine: %s: %s\n", m.Reason, m.Payload)
		return
	}
	at := "time of receipt"
	if m.HasUptime() {
		at += " (clock not set)"
	} else if !m.NoTime {
		at = time.UnixMicro(m.Time).UTC().Format("2006-01-02T15:04:05.999999Z")
	}
	fmt.Fprintf(b, "  device %s, %s\n", m.Device, at)
	for _, r := range m.Readings {
		fmt.Fprintf(b, "    %s = %s\n", r.Sensor, r.Value.AppendJSON(nil))
	}
	states := map[string]string{}
	for _, r := range m.Marked {
		k := telemetry.ParseKey(r.Sensor)
		value := string(r.Value.AppendJSON(nil))
		if k.IsText {
			value, states[k.Sensor] = strconv.Quote(k.Text)+" (state)", k.Text
		}
		if k.Status != telemetry.StatusGood {
			value += " (quality: " + string(k.Status) + ")"
		}
		fmt.Fprintf(b, "    %s = %s\n", k.Sensor, value)
	}
	for _, a := range m.Attributes {
		if text, ok := states[a.Key]; (!ok || text != a.Value) && !telemetry.IsFullName(a.Key) {
			fmt.Fprintf(b, "    %s: %s (attribute)\n", a.Key, strings.ReplaceAll(a.Value, "\n", `\n`))
		}
	}
	if m.Note != "" {
		fmt.Fprintf(b, "    skipped: %s\n", m.Note)
	}
}
