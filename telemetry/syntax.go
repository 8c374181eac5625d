package telemetry

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
)

// split checks the syntax of a payload and cuts it into its elements.
func split(payload []byte) ([][]byte, bad) {
	if len(bytes.TrimLeft(payload, " \t\r\n")) == 0 {
		return nil, badEmpty
	}
	text := replaceNaN(payload)
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, bad("not JSON: " + syntaxReason(err))
	}
	switch trimmed := bytes.Trim(payload, " \t\r\n"); trimmed[0] {
	case '{':
		return [][]byte{trimmed}, ""
	case '[':
		elements := cut(trimmed[1 : len(trimmed)-1])
		if len(elements) == 0 {
			return nil, badArray
		}
		return elements, ""
	default:
		return nil, badShape
	}
}

func syntaxReason(err error) string {
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		return syntax.Error()
	}
	return "syntax error"
}

// cut splits the inside of a valid array at its commas.
func cut(inside []byte) [][]byte {
	var elements [][]byte
	depth, from := 0, 0
	for i := 0; i < len(inside) && len(elements) <= MessagesMax; i++ {
		switch inside[i] {
		case '"':
			i = stringEnd(inside, i)
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case ',':
			if depth == 0 {
				elements = append(elements, bytes.Trim(inside[from:i], " \t\r\n"))
				from = i + 1
			}
		}
	}
	if last := bytes.Trim(inside[from:], " \t\r\n"); len(last) > 0 {
		elements = append(elements, last)
	}
	return elements
}

// stringEnd returns the index of the quote that closes the string opened at i,
// or the end of p.
func stringEnd(p []byte, i int) int {
	for i++; i < len(p); i++ {
		switch p[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return len(p)
}

// notNumbers are the tokens that Python, C and Arduino write for numbers that JSON cannot express, the longer ones first.
var notNumbers = []string{"NaN", "nan", "NAN", "Infinity", "infinity", "inf", "INF", "Inf", "ovf"}

// replaceNaN writes null for each of notNumbers, with its sign. Between strings, valid JSON has none of them.
func replaceNaN(p []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(p); i++ {
		switch p[i] {
		case '"':
			i = stringEnd(p, i)
		case 'N', 'n', 'I', 'i', 'o':
			k := slices.IndexFunc(notNumbers, func(token string) bool { return bytes.HasPrefix(p[i:], bytesOf(token)) })
			if k >= 0 {
				out = append(append(out, bytes.TrimSuffix(p[copied:i], []byte("-"))...), "null"...)
				copied = i + len(notNumbers[k])
				i = copied - 1
			}
		}
	}
	if out == nil {
		return p
	}
	return append(out, p[copied:]...)
}

// TrimTerminator removes the zero bytes with which a C program ends a string.
func TrimTerminator(payload []byte) []byte {
	for len(payload) > 0 && payload[len(payload)-1] == 0 {
		payload = payload[:len(payload)-1]
	}
	return payload
}

// member is a key of an object with its value as written.
type member struct {
	key   string
	value json.RawMessage
}

// members lists an object's keys in the order of their last occurrence; earlier
// ones of the same key are dropped.
func members(object []byte) []member { return lastOfEach(allMembers(object)) }

// allMembers includes repeated keys.
func allMembers(object []byte) []member {
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil {
		return nil
	}
	var list []member
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil
		}
		m := member{key: key.(string)}
		if err := d.Decode(&m.value); err != nil {
			return nil
		}
		list = append(list, m)
	}
	return list
}

func lastOfEach(list []member) []member {
	seen := make(map[string]bool, len(list))
	kept := len(list)
	for i := len(list) - 1; i >= 0; i-- {
		if !seen[list[i].key] {
			seen[list[i].key] = true
			kept--
			list[kept] = list[i]
		}
	}
	return list[kept:]
}

func isNull(raw json.RawMessage) bool   { return len(raw) == 0 || raw[0] == 'n' }
func isString(raw json.RawMessage) bool { return len(raw) > 0 && raw[0] == '"' }
func isObject(raw json.RawMessage) bool { return len(raw) > 0 && raw[0] == '{' }
func isArray(raw json.RawMessage) bool  { return len(raw) > 0 && raw[0] == '[' }
func isNumber(raw json.RawMessage) bool {
	return len(raw) > 0 && (raw[0] == '-' || raw[0]-'0' <= 9)
}

// unquote decodes a valid JSON string.
func unquote(raw json.RawMessage) string {
	var s string
	if json.Unmarshal(raw, &s) != nil {
		return ""
	}
	return s
}
