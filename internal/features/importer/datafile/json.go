package datafile

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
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

// decoders spares each nested value an allocation.
var decoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}

// each calls do for the members of a valid object, or of a list, whose keys are numbers from 0. Keys and values refer to raw.
func each(raw []byte, do func(key, value []byte)) {
	d := decoders.Get().(*jsontext.Decoder)
	defer decoders.Put(d)
	d.Reset(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	next := func() []byte {
		value, _ := d.ReadValue() // it is empty after an error
		end := int(d.InputOffset())
		return raw[end-len(value) : end]
	}
	begin, _ := d.ReadToken()
	isObject := begin.Kind() == '{'
	for n := 0; d.PeekKind() != '}' && d.PeekKind() != ']'; n++ {
		var key []byte
		if isObject {
			key = next()
		} else {
			key = strconv.AppendInt(nil, int64(n), 10)
		}
		value := next()
		if len(value) == 0 {
			return
		}
		do(key, value)
	}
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
