package datafile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
)

// list is what the beginning of a document says of one of its lists.
type list struct {
	path    []string
	objects int
	timed   int // elements with a time of their own
	lists   int
}

// survey collects the lists of a document, and whether its values have times themselves.
type survey struct {
	dec      *json.Decoder
	lists    []*list
	columnar [][]string // objects with a list for each column, one of them of times
	root     int        // values at the top
	timed    int        // of them
	labelled string     // the records of an object whose keys label rows
	byTime   bool       // these keys are times
	split    bool       // the "split" form of pandas: columns, index, data
}

// recordsOf finds where the records of a document are, from its beginning.
func recordsOf(head []byte) (string, error) {
	s := &survey{dec: json.NewDecoder(bytes.NewReader(withoutNaN(head)))}
	s.dec.UseNumber()
	for {
		_, timed, err := s.walk(nil, "")
		if err != nil {
			break // the end of the head
		}
		s.root++
		if timed {
			s.timed++
		}
	}
	if s.split {
		return "data[]", nil
	}
	var found []*list
	for _, l := range s.lists {
		if l.timed > 0 && l.timed*2 >= l.objects+l.lists {
			found = append(found, l)
		}
	}
	if len(found) == 0 {
		if s.labelled != "" && (s.byTime || s.timed == 0) {
			return s.labelled, nil
		}
		if len(s.columnar) > 0 {
			return pathText(s.columnar[0]) + "{}", nil
		}
		if s.timed > 0 {
			return "", nil
		}
		for _, l := range s.lists {
			if l.objects > 0 {
				return pathText(l.path), nil
			}
		}
		for _, l := range s.lists {
			if l.lists > 0 {
				return pathText(l.path), nil
			}
		}
		return "", nil
	}
	// What has its own times inside is described by what is around it.
	deepest := found[:0:0]
	for _, l := range found {
		if !slices.ContainsFunc(found, func(o *list) bool { return len(o.path) > len(l.path) && slices.Equal(o.path[:len(l.path)], l.path) }) {
			deepest = append(deepest, l)
		}
	}
	path := slices.Clone(deepest[0].path)
	for _, l := range deepest[1:] {
		differ := -1
		for i := range path {
			if i < len(l.path) && path[i] != l.path[i] {
				if differ >= 0 || path[i] == "[]" {
					differ = len(path)
					break
				}
				differ = i
			}
		}
		if len(l.path) != len(path) || differ < 0 || differ == len(path) {
			return "", errors.New("the document has several lists of records: choose with --records " + pathText(path) + " or --records " + pathText(l.path))
		}
		path[differ] = "*"
	}
	return pathText(path), nil
}

// walk reads one value; kind is '{', '[' or 0, timed says that the value is a time or has one.
func (s *survey) walk(path []string, key string) (kind json.Delim, timed bool, err error) {
	tok, err := s.dec.Token()
	if err != nil {
		return 0, false, err
	}
	switch v := tok.(type) {
	case json.Delim:
		if v == '{' {
			timed, err = s.object(path)
		} else {
			timed, err = s.list(path)
		}
		return v, timed, err
	case json.Number:
		return 0, epochLike(v.String()), nil
	case string:
		return 0, lookOf(v) == lookTime || nameIs(key, timeNames) && epochLike(v), nil
	}
	return 0, false, nil
}

// epochLike reports a number of seconds or smaller units that is in 2000 to 2100.
func epochLike(text string) bool {
	x, err := strconv.ParseFloat(text, 64)
	for range 4 {
		if err == nil && x >= 946_684_800 && x < 4_102_444_800 {
			return true
		}
		x /= 1000
	}
	return false
}

// shape counts the members of an object.
type shape struct {
	keys, rowLabels, timeLabels   int
	objects, scalarLists          int
	timed, timedMember, timedList bool
}

func (s *survey) object(path []string) (timed bool, err error) {
	var o shape
	defer func() { s.classify(path, &o, err != nil) }()
	for prev := ""; s.dec.More(); {
		tok, err := s.dec.Token()
		if err != nil {
			return o.timed, err
		}
		name, _ := tok.(string)
		before := len(s.lists)
		kind, t, err := s.walk(append(path[:len(path):len(path)], name), name)
		if o.keys++; isRowLabel(name) {
			o.rowLabels++
		}
		if isTimeLabel(name) {
			o.timeLabels++
		}
		switch {
		case kind == 0:
			o.timed = o.timed || t
		case kind == '{':
			o.objects, o.timedMember = o.objects+1, o.timedMember || t
		case len(s.lists) == before:
			o.scalarLists, o.timedList = o.scalarLists+1, o.timedList || t || err != nil && !slices.Contains(path, "[]") // the times may follow the head
			s.split = s.split || len(path) == 0 && prev == "columns" && name == indexName
		}
		if prev = name; err != nil {
			return o.timed, err
		}
	}
	_, err = s.dec.Token()
	return o.timed, err
}

// classify notes an object that is a table or one of its columns. cut says that it continues after the head.
func (s *survey) classify(path []string, o *shape, cut bool) {
	if o.timedList && (o.scalarLists > 1 || cut) {
		s.columnar = append(s.columnar, path)
	}
	if s.labelled != "" || o.keys == 0 || o.rowLabels < o.keys || slices.Contains(path, "[]") {
		return
	}
	switch s.byTime = o.timeLabels == o.keys; {
	case !s.byTime && !o.timed && !o.timedMember && !cut:
	case o.objects+o.scalarLists > 0 || len(path) == 0:
		s.labelled = pathText(append(slices.Clip(path), "*"))
	default:
		s.labelled = pathText(path[:len(path)-1]) + "{}"
	}
}

// isArrayDocument reports whether a text begins with an array that does not fit on one line.
func isArrayDocument(head []byte, whole bool) bool {
	if head = bytes.TrimSpace(head); !bytes.HasPrefix(head, []byte{'['}) {
		return false
	}
	var raw json.RawMessage
	err := json.NewDecoder(bytes.NewReader(withoutNaN(head))).Decode(&raw)
	return len(raw) > lineBytesMax || bytes.Contains(raw, []byte{'\n'}) || !whole && errors.Is(err, io.ErrUnexpectedEOF)
}

func (s *survey) list(path []string) (timed bool, err error) {
	path = append(path[:len(path):len(path)], "[]")
	l := list{path: path}
	defer func() {
		if l.objects+l.lists == 0 || slices.ContainsFunc(path, isReceptionList) {
			return
		}
		if i := slices.IndexFunc(s.lists, func(o *list) bool { return slices.Equal(o.path, path) }); i >= 0 {
			o := s.lists[i]
			o.objects, o.lists, o.timed = o.objects+l.objects, o.lists+l.lists, o.timed+l.timed
			return
		}
		s.lists = append(s.lists, &l)
	}()
	for s.dec.More() {
		kind, t, err := s.walk(path, "")
		switch kind {
		case '{':
			l.objects++
		case '[':
			l.lists++
		default:
			timed = timed || t
		}
		if t && kind != 0 {
			l.timed++
		}
		if err != nil {
			return timed, err
		}
	}
	_, err = s.dec.Token()
	return timed, err
}

// isLines reports that a text of JSON has one value a line.
func isLines(head []byte, whole bool) bool {
	rest := head
	valid, seen := 0, 0
	for seen < 20 && len(rest) > 0 {
		var line []byte
		var more bool
		line, rest, more = bytes.Cut(rest, []byte{'\n'})
		if !more && !whole {
			break // cut
		}
		if line = bytes.TrimSpace(line); len(line) == 0 {
			continue
		}
		if seen++; json.Valid(line) && (line[0] == '{' || line[0] == '[') {
			valid++
		}
	}
	return valid > 0 && valid*2 >= seen
}

// isMessages reports that objects have the form of a telemetry payload.
func isMessages(raw []byte) bool {
	raw = bytes.TrimSpace(raw)
	if !json.Valid(raw) || len(raw) == 0 {
		return false
	}
	if raw[0] == '[' {
		found := false
		each(raw, func(_, value []byte) { found = found || value[0] == '{' && isMessages(value) })
		return found
	}
	if raw[0] != '{' {
		return false
	}
	found := false
	each(raw, func(key, value []byte) {
		k := unquote(key)
		found = found || (k == "sensors" || k == "metadata") && value[0] == '{'
	})
	return found
}

// firstValue is the first record of a JSON input, for isMessages.
func firstValue(head []byte, kind, records string) []byte {
	if kind == KindNDJSON {
		for l := range bytes.Lines(head) {
			if l = bytes.TrimSpace(l); len(l) > 0 && json.Valid(l) {
				return l
			}
		}
		return nil
	}
	d := newDocument(bytes.NewReader(head), newKeys(nil, true), records)
	d.raw = true
	var r record
	for r.raw == nil {
		if d.next(&r) != nil {
			return nil
		}
	}
	return r.raw
}

// nameIs compares a column's name with a list, without its unit, its case and what separates words.
func nameIs(name string, list []string) bool { return slices.Contains(list, plainName(name)) }

// plainName is a column's name in lower case without separators and without what stands in brackets.
func plainName(name string) string {
	if i := strings.IndexAny(name, "[("); i > 0 {
		name = name[:i]
	}
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("_-/ .@;", r) {
			return -1
		}
		return r
	}, strings.ToLower(name))
}
