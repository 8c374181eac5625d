package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// depthMax is how many objects may be within each other, desired or reported being the first: the quota of AWS.
	depthMax = 8
	// nestingMax is the same with arrays counted.
	nestingMax    = 32
	tokenBytesMax = 64
	nameBytesMax  = 64
)

// Error is why a request is rejected, with the code and the words of AWS IoT Core. Nothing has changed.
type Error struct {
	Code    int // a status of HTTP
	Message string
}

func (e *Error) Error() string { return e.Message }

func badRequest(message string) *Error { return &Error{http.StatusBadRequest, message} }

// ID names a shadow.
type ID struct {
	Thing string
	Name  string // "" is the classic one
}

// Topic is what the topics of the shadow begin with.
func (id ID) Topic() string {
	if id.Name == "" {
		return "$aws/things/" + id.Thing + "/shadow"
	}
	return "$aws/things/" + id.Thing + "/shadow/name/" + id.Name
}

// key sorts the shadows of a thing behind each other. No topic has a slash in a level.
func (id ID) key() string { return id.Thing + "/" + id.Name }

func (id ID) check() *Error {
	if !telemetry.ValidDeviceID(id.Thing) {
		return badRequest("Invalid thing name: it has 1 to 128 letters, digits and ._:@=~-")
	}
	if len(id.Name) > nameBytesMax || strings.ContainsFunc(id.Name, func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(":_-$", c))
	}) {
		return badRequest("Invalid shadow name: it has 1 to 64 letters, digits and :_-$")
	}
	return nil
}

func (id ID) notFound() *Error {
	name := id.Name
	if name == "" {
		name = id.Thing
	}
	return &Error{http.StatusNotFound, "No shadow exists with name: '" + name + "'"}
}

// parse reads the payload of a request. The token is taken first, so that a rejection has it. Unknown members are ignored:
// every SDK adds some.
func (r *request) parse(payload []byte) *Error {
	payload = bytes.TrimPrefix(payload, []byte("\ufeff"))       // of a file saved on Windows
	payload = bytes.TrimSpace(bytes.TrimRight(payload, "\x00")) // firmware in C sends the end of its string along
	if !utf8.Valid(payload) {
		return &Error{http.StatusUnsupportedMediaType, "Unsupported documented encoding; supported encoding is UTF-8"}
	}
	top := map[string]any{}
	if len(payload) > 0 {
		dec := json.NewDecoder(bytes.NewReader(payload))
		dec.UseNumber()
		if err := dec.Decode(&top); err != nil || top == nil || dec.InputOffset() != int64(len(payload)) {
			return badRequest("Invalid JSON")
		}
	}
	if given := top["clientToken"]; given != nil {
		token, ok := given.(string)
		if !ok || len(token) > tokenBytesMax {
			return badRequest("Invalid clientToken")
		}
		r.token = quote(token)
	}
	if r.op != Update {
		return nil
	}
	state, ok := top["state"]
	if !ok {
		return badRequest("Missing required node: state")
	}
	if err := r.parseState(state); err != nil {
		return err
	}
	if given := top["version"]; given != nil {
		version, err := strconv.ParseUint(fmt.Sprint(given), 10, 63) // a number or its text
		if err != nil || r.conditional && version != r.version {
			return badRequest("Invalid version")
		}
		r.conditional, r.version = true, version
	}
	return nil
}

// parseState takes desired and reported. A state of null clears both.
func (r *request) parseState(state any) *Error {
	if state == nil {
		state = map[string]any{"desired": nil, "reported": nil}
	}
	given, ok := state.(map[string]any)
	if !ok {
		return badRequest("State node must be an object")
	}
	r.patch = &value{kind: object}
	for _, section := range [...]struct{ key, name string }{{"desired", "Desired"}, {"reported", "Reported"}} {
		part, ok := given[section.key]
		if !ok {
			continue
		}
		if _, ok := part.(map[string]any); !ok && part != nil {
			return badRequest(section.name + " node must be an object")
		}
		v, err := convert(part, 1, 1)
		if err != nil {
			return err
		}
		r.patch.members = append(r.patch.members, member{section.key, v})
	}
	return nil
}

// convert makes a value of what package json has read.
func convert(x any, depth, nesting int) (*value, *Error) {
	switch x := x.(type) {
	case nil:
		return &value{}, nil
	case string:
		return &value{kind: scalar, text: quote(x)}, nil
	case []any:
		out := &value{kind: array, members: make([]member, 0, len(x))}
		for _, element := range x {
			if element == nil || nesting > nestingMax {
				return nil, badRequest("State contains an invalid node")
			}
			v, err := convert(element, depth, nesting+1)
			if err != nil {
				return nil, err
			}
			out.members = append(out.members, member{value: v})
		}
		return out, nil
	case map[string]any:
		return convertObject(x, depth, nesting)
	}
	return &value{kind: scalar, text: fmt.Sprint(x)}, nil // a number keeps its digits
}

func convertObject(x map[string]any, depth, nesting int) (*value, *Error) {
	if depth > depthMax || nesting > nestingMax {
		return nil, badRequest(fmt.Sprintf("JSON contains too many levels of nesting; maximum is %d", depthMax))
	}
	out := &value{kind: object, members: make([]member, 0, len(x))}
	for key, element := range x {
		v, err := convert(element, depth+1, nesting+1)
		if err != nil {
			return nil, err
		}
		key = quote(key)
		out.members = append(out.members, member{key[1 : len(key)-1], v})
	}
	slices.SortFunc(out.members, func(a, b member) int { return strings.Compare(a.key, b.key) })
	return out, nil
}

// quote is the JSON of a text in UTF-8, with no more escapes than JSON needs.
func quote(text string) string {
	b := append(make([]byte, 0, len(text)+2), '"')
	for _, c := range []byte(strings.ToValidUTF8(text, "\uFFFD")) {
		switch i := strings.IndexByte("\"\\\n\r\t", c); {
		case i >= 0:
			b = append(b, '\\', `"\nrt`[i])
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return string(append(b, '"'))
}
