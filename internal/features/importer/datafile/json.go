package datafile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

const (
	// listMax is how many values of a list in a record become columns, as the phases of a meter do; of a
	// longer list none does.
	listMax = 32
	// keysMax bounds the columns of a document whose objects all have other keys.
	keysMax = 8192
	// valueBytesMax bounds a record, which has to be in memory.
	valueBytesMax = 64 << 20
)

// keys gives the values of objects their columns, by the names of their keys.
type keys struct {
	names []string
	at    map[string]int
	grow  bool // a new key becomes a column
	over  int  // keys that are no columns

	labels  []label  // that name a time zone
	omitted []string // arrays that are too long
	unused  []string // measurements that follow the records of their envelope
}

func (k *keys) omit(name string) {
	if len(k.omitted) < wordsMax && !slices.Contains(k.omitted, name) {
		k.omitted = append(k.omitted, name)
	}
}

func newKeys(names []string, grow bool) *keys {
	k := &keys{at: map[string]int{}, grow: grow}
	for _, n := range names {
		k.place(n)
	}
	return k
}

func (k *keys) place(name string) int {
	if i, ok := k.at[name]; ok {
		return i
	}
	if len(k.names) >= keysMax {
		return -1
	}
	k.at[strings.Clone(name)] = len(k.names)
	k.names = append(k.names, strings.Clone(name))
	return len(k.names) - 1
}

// set puts a value where its column is.
func (k *keys) set(cells [][]byte, name string, value []byte) [][]byte {
	name = strings.TrimPrefix(name, "sensors.") // of a payload that is read as rows
	i, ok := k.at[name]
	if !ok {
		if i = -1; k.grow {
			i = k.place(name)
		}
	}
	if i < 0 {
		k.over++
		return cells
	}
	for len(cells) <= i {
		cells = append(cells, nil)
	}
	cells[i] = value
	return cells
}

// flatten appends the values of an object, which is known to be valid, with the names of nested ones
// joined by points.
func (k *keys) flatten(cells [][]byte, raw []byte, prefix string) [][]byte {
	each(raw, func(key, value []byte) {
		name := prefix
		if key[0] == '"' {
			name += unquote(key)
		} else {
			name += string(key)
		}
		switch value[0] {
		case '{':
			cells = k.flatten(cells, value, name+".")
		case '[':
			n := 0
			each(value, func(_, _ []byte) { n++ })
			switch {
			case isReceptionList(name[len(prefix):]):
				cells = k.bestSignal(cells, value, prefix)
			case n <= listMax:
				cells = k.flatten(cells, value, name+".")
			default:
				k.omit(name)
			}
		case '"':
			cells = k.set(cells, name, []byte(unquote(value)))
		case 'n':
			cells = k.set(cells, name, nil)
		default:
			cells = k.set(cells, name, value)
		}
	})
	return cells
}

// each calls do for the members of an object, or of a list, whose keys are numbers from 0.
func each(raw []byte, do func(key, value []byte)) {
	i, n := 1, 0
	for {
		for i < len(raw) && (raw[i] <= ' ' || raw[i] == ',') {
			i++
		}
		if i >= len(raw) || raw[i] == '}' || raw[i] == ']' {
			return
		}
		key := []byte(nil)
		if raw[0] == '{' {
			end := valueEnd(raw, i)
			key = raw[i:end]
			for i = end; raw[i] <= ' ' || raw[i] == ':'; i++ {
			}
		} else {
			key = strconv.AppendInt(nil, int64(n), 10)
		}
		end := valueEnd(raw, i)
		do(key, raw[i:end])
		i = end
		n++
	}
}

// valueEnd is the place behind the value that begins at i.
func valueEnd(raw []byte, i int) int {
	depth := 0
	for ; i < len(raw); i++ {
		switch raw[i] {
		case '"':
			for i++; raw[i] != '"'; i++ {
				if raw[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return i
			}
			depth--
		case ',', ':', ' ', '\t', '\n', '\r':
			if depth == 0 {
				return i
			}
			continue
		default:
			continue
		}
		if depth == 0 {
			return i + 1
		}
	}
	return i
}

func unquote(quoted []byte) string {
	if inner := quoted[1 : len(quoted)-1]; bytes.IndexByte(inner, '\\') < 0 {
		return string(inner)
	}
	var s string
	_ = json.Unmarshal(quoted, &s) // it is valid
	return s
}

// jsonLines reads one value a line. A line that is none costs itself.
type jsonLines struct {
	l       *lines
	keys    *keys
	records string // where the records of a line are, "" for the line itself
	raw     bool   // messages: nobody wants their cells
	nesting Nesting
	inner   *document
	line    record // that inner reads
}

// next implements records.
func (j *jsonLines) next(r *record) error {
	if j.inner != nil {
		err := j.inner.next(r)
		r.line, r.last, r.offset, r.next = j.line.line, j.line.last, j.line.offset, j.line.next
		if r.more = err == nil; !r.more {
			j.inner = nil
			if r.blank = errors.Is(err, io.EOF); !r.blank {
				r.err = err
			}
		}
		return nil
	}
	*r = record{cells: r.cells[:0], line: j.l.number + 1, offset: j.l.offset}
	text, long, err := j.l.next()
	r.last, r.next = j.l.number, j.l.offset
	if err != nil {
		return err
	}
	if r.line == 1 {
		text = bytes.TrimPrefix(text, joinedMark)
	}
	trimmed := bytes.TrimSpace(text)
	r.raw = text
	if !j.raw {
		trimmed = withoutNaN(trimmed)
	}
	switch {
	case long:
		r.err = errLong
	case len(trimmed) == 0:
		r.blank = true
	case j.raw:
	case !json.Valid(trimmed):
		r.err = notJSON(trimmed)
	case trimmed[0] == '[' || j.records != "" || j.nesting.Stepped.Start != "":
		records := j.records
		if records == "" && trimmed[0] == '[' {
			records = "[]"
		}
		j.line = record{line: r.line, last: r.last, offset: r.offset, next: r.next}
		j.inner = newDocument(bytes.NewReader(bytes.Clone(trimmed)), j.keys, records)
		j.inner.nesting = j.nesting
		j.inner.oneOfMany = true
		return j.next(r)
	case trimmed[0] != '{':
		r.err = errors.New("not a JSON object")
	default:
		r.cells = j.keys.flatten(r.cells, trimmed, "")
	}
	return nil
}

func notJSON(text []byte) error {
	var v any
	err := json.Unmarshal(text, &v)
	return fmt.Errorf("invalid JSON: %w", err)
}

func (j *jsonLines) ready() bool { return j.inner != nil || j.l.ready() }
