package datafile

import (
	"bytes"
	"errors"
	"io"
)

const (
	// lineBytesMax is a node's limit of one payload.
	lineBytesMax = 512 << 10
	// windowBytes is read at a time.
	windowBytes = 256 << 10
	// breaksMax and quotedBytesMax bound how far the end of a quoted field is looked for: a quote that is
	// never closed must cost its own line, not the rest of the file.
	breaksMax      = 200
	quotedBytesMax = 64 << 10
)

// lines reads a text line by line. What it returns is valid until the next call.
type lines struct {
	r          io.Reader
	buf        []byte
	start, end int   // of what buf holds and nobody has taken
	err        error // of r
	eol        byte
	number     int64 // lines taken
	offset     int64 // bytes taken
}

func newLines(r io.Reader, eol byte) *lines {
	return &lines{r: r, buf: make([]byte, windowBytes), eol: eol}
}

// more reads on; false says that nothing came. What the buffer holds may move.
func (l *lines) more() bool {
	if l.err != nil {
		return false
	}
	if l.start > 0 && l.end == len(l.buf) {
		copy(l.buf, l.buf[l.start:l.end])
		l.start, l.end = 0, l.end-l.start
	}
	if l.end == len(l.buf) {
		l.buf = append(l.buf, make([]byte, len(l.buf))...)
	}
	for range 100 {
		n, err := l.r.Read(l.buf[l.end:])
		l.end += n
		if l.err = err; n > 0 || err != nil {
			return n > 0
		}
	}
	l.err = io.ErrNoProgress
	return false
}

// find is the end of the line that begins at a place behind start, and the place of the next one; ok
// is false where there is none, or it is longer than limit.
func (l *lines) find(from, limit int) (end, next int, ok bool) {
	for seen := from; ; {
		if i := bytes.IndexByte(l.buf[l.start+seen:l.end], l.eol); i >= 0 {
			return seen + i, seen + i + 1, true
		}
		seen = l.end - l.start
		if seen-from > limit {
			return seen, seen, false
		}
		if !l.more() {
			return seen, seen, seen > from
		}
	}
}

// ready reports whether the next line is there without waiting for the input.
func (l *lines) ready() bool {
	return l.err != nil || bytes.IndexByte(l.buf[l.start:l.end], l.eol) >= 0
}

// take moves behind what find has found.
func (l *lines) take(n int, count int64) {
	l.start += n
	l.offset += int64(n)
	l.number += count
}

// next is the next line without its end; long says that it is only the beginning of one.
func (l *lines) next() (text []byte, long bool, err error) {
	end, next, ok := l.find(0, lineBytesMax+2)
	if !ok {
		if end == 0 {
			return nil, false, l.err
		}
		return l.skipLong(end)
	}
	text = l.buf[l.start : l.start+end]
	l.take(next, 1)
	if len(text) > lineBytesMax+1 {
		return text[:lineBytesMax], true, nil
	}
	return trimEnd(text), false, nil
}

// skipLong drops a line that does not fit; its beginning is kept.
func (l *lines) skipLong(have int) (text []byte, long bool, err error) {
	text = bytes.Clone(l.buf[l.start : l.start+min(have, 100)])
	for {
		l.take(l.end-l.start, 0)
		if !l.more() {
			break
		}
		if i := bytes.IndexByte(l.buf[l.start:l.end], l.eol); i >= 0 {
			l.take(i+1, 0)
			break
		}
	}
	l.number++
	if l.err != nil && !errors.Is(l.err, io.EOF) {
		return text, true, l.err
	}
	return text, true, nil
}

// at is find for the lines behind the next one, without taking anything.
func (l *lines) at(from int) (end, next int, ok bool) { return l.find(from, quotedBytesMax) }

func trimEnd(text []byte) []byte { return bytes.TrimRight(text, "\r\n") }

// joinedMark is the byte order mark that begins a line where two files were joined.
var joinedMark = []byte("\xef\xbb\xbf")

// blanks as a delimiter means runs of blanks and tabs.
const blanks = 0

var (
	errQuoteOpen  = errors.New(`unterminated quoted field`)
	errQuoteAfter = errors.New(`unexpected text after a quoted field`)
)

// split appends the fields of a record to dst. Fields are parts of text or, where quotes are doubled
// inside, copies. Not encoding/csv: a quote that is never closed would cost it the rest of the file and not a line,
// and it knows no runs of blanks as a delimiter.
func split(dst [][]byte, text []byte, delimiter byte) ([][]byte, error) {
	if delimiter == blanks {
		return splitBlanks(dst, text), nil
	}
	for {
		var field []byte
		for len(text) > 0 && text[0] == ' ' {
			text = text[1:]
		}
		if len(text) > 0 && text[0] == '"' {
			var err error
			if field, text, err = quoted(text[1:]); err != nil {
				return dst, err
			}
			if len(text) > 0 && text[0] != delimiter {
				return dst, errQuoteAfter
			}
			field = trimNumber(field)
		} else {
			at := bytes.IndexByte(text, delimiter)
			if at < 0 {
				at = len(text)
			}
			field, text = text[:at], text[at:]
			if len(field) > 0 && field[len(field)-1] <= ' ' {
				field = bytes.TrimSpace(field)
			}
		}
		dst = append(dst, field)
		if len(text) == 0 {
			return dst, nil
		}
		text = text[1:]
	}
}

// trimNumber removes the blanks that align a quoted number or a word for a missing one. Texts keep theirs.
func trimNumber(field []byte) []byte {
	if len(field) == 0 || field[0] != ' ' && field[len(field)-1] != ' ' {
		return field
	}
	trimmed := bytes.Trim(field, " ")
	if _, isNumber := parseNumeral(trimmed); isNumber || isEmpty(trimmed) {
		return trimmed
	}
	return field
}

// quoted reads a field after its opening quote up to and with the closing one,
// and blanks behind it.
func quoted(text []byte) (field, rest []byte, err error) {
	doubled := false
	for i := 0; i < len(text); i++ {
		if text[i] != '"' {
			continue
		}
		if i+1 < len(text) && text[i+1] == '"' {
			doubled = true
			i++
			continue
		}
		field = text[:i]
		if doubled {
			field = bytes.ReplaceAll(field, []byte(`""`), []byte(`"`))
		}
		return field, bytes.TrimLeft(text[i+1:], " "), nil
	}
	return nil, nil, errQuoteOpen
}

func splitBlanks(dst [][]byte, text []byte) [][]byte {
	for {
		text = bytes.TrimLeft(text, " \t")
		if len(text) == 0 {
			return dst
		}
		at := bytes.IndexAny(text, " \t")
		if at < 0 {
			at = len(text)
		}
		dst = append(dst, text[:at])
		text = text[at:]
	}
}
