package audit

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
)

// Act is what somebody does, or wanted to do.
type Act struct {
	Log     chain.Log // chain.Acts unless devices do it by themselves
	Who     auth.Principal
	From    string            // IP address
	Action  string            // "evict": a fixed word, as the operations of the API have
	Target  string            // what it is done to
	Details map[string]string // what else is worth knowing; never a secret
}

// Outcome is how an act ended.
type Outcome string

// The outcomes.
const (
	Done    Outcome = "done"
	Refused Outcome = "refused" // nothing has happened
	Failed  Outcome = "failed"  // it may have had a part of its effect
	Unknown Outcome = "unknown" // the node ended before the act did
)

// Record is a line of the log.
type Record struct {
	Chain *Link `json:"chain,omitempty"` // nil before the shard has it

	Time       string            `json:"time"` // when it began, by the clock of the node
	Node       string            `json:"node"`
	Who        string            `json:"who,omitempty"`
	Role       rbac.Role         `json:"role,omitempty"`
	Credential string            `json:"credential,omitempty"` // what kind
	From       string            `json:"from,omitempty"`
	Action     string            `json:"action"`
	Target     string            `json:"target,omitempty"`
	Details    map[string]string `json:"details,omitempty"`
	Outcome    Outcome           `json:"outcome"`
	Cause      string            `json:"cause,omitempty"`
	Count      int               `json:"count,omitempty"` // of equal ones since Time; absent for one
}

// Link is what the chain says of a record.
type Link struct {
	Log  string `json:"log"`
	Seq  uint64 `json:"seq"`
	Prev string `json:"prev"`
}

// What a text may have at most: more says nothing to whoever reads it.
const (
	textMax    = 512
	detailsMax = 64 << 10 // all of them
)

const timeForm = "2006-01-02T15:04:05.000000Z07:00"

func (a *Act) record(node string, now time.Time) Record {
	r := Record{
		Time: now.UTC().Format(timeForm), Node: node, Who: cut(a.Who.Name), Role: a.Who.Role, Credential: a.Who.Credential, From: cut(a.From),
		Action: a.Action, Target: cut(a.Target),
	}
	room := detailsMax
	for name, text := range a.Details {
		if text == "" {
			continue
		}
		if room -= len(text); room < 0 {
			text = fmt.Sprintf("%d bytes omitted", len(text))
		}
		if r.Details == nil {
			r.Details = map[string]string{}
		}
		r.Details[name] = text
	}
	return r
}

func cut(s string) string {
	if len(s) <= textMax {
		return s
	}
	end := textMax
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// body writes a record as one line that does nothing to a terminal: what cannot be printed is escaped.
func (r *Record) body() []byte {
	var text strings.Builder
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(r) // texts and numbers
	out := make([]byte, 0, text.Len())
	for _, c := range strings.TrimSuffix(text.String(), "\n") {
		switch {
		case unicode.IsPrint(c):
			out = utf8.AppendRune(out, c)
		case c > 0xffff:
			hi, lo := utf16.EncodeRune(c)
			out = fmt.Appendf(out, `\u%04x\u%04x`, hi, lo)
		default:
			out = fmt.Appendf(out, `\u%04x`, c)
		}
	}
	if len(out) > chain.BodyBytesMax && r.Details != nil { // all of it was escaped
		short := *r
		short.Details = nil
		return short.body()
	}
	return out
}
