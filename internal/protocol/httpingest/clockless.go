package httpingest

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/sluice-iot/sluice/telemetry"
)

// clocklessJoiner joins the messages of a body that carry a time since boot into one array, which follows the other
// messages. The ingest pipeline preserves the spacing of such messages only within one publish.
type clocklessJoiner struct {
	from     splitter
	tally    *tally
	now      int64
	bytesMax int // of one array

	array []byte // without its closing bracket
	count int    // of messages in array
	first int    // number of the first of them

	end       error // ended the body
	endNumber int
}

var clocklessScanners = sync.Pool{New: func() any { return telemetry.NewScanner() }}

func (j *clocklessJoiner) next(buf []byte) ([]byte, int, error) {
	for j.end == nil {
		message, number, err := j.from.next(buf)
		// After other errors the client resends the body, and a partial array would not be recognised as a duplicate.
		if err != nil && j.count > 0 && (err == io.EOF || errors.As(err, new(*envelopeError))) {
			j.end, j.endNumber = err, number
			array, first := j.take()
			return append(buf, array...), first, nil
		}
		if err != nil {
			return message, number, err
		}
		own := message[len(buf):]
		note, ok := hasUptime(own, j.now)
		if !ok || len(own)+len("[]") > j.bytesMax {
			return message, number, nil
		}
		if j.count == telemetry.MessagesMax || len(j.array)+len(own)+len(",]") > j.bytesMax {
			array, first := j.take()
			j.add(own, number, note)
			j.tally.warn(number, "too many messages with a timestamp before 2000: those from this line on are placed separately and may overlap earlier ones")
			return append(buf, array...), first, nil
		}
		j.add(own, number, note)
	}
	return nil, j.endNumber, j.end
}

func (j *clocklessJoiner) add(message []byte, number int, note string) {
	separator := byte(',')
	if j.count == 0 {
		separator, j.first = '[', number
	} else if note != "" { // a publish reports only the note of its first message
		j.tally.warn(number, note)
	}
	j.array = append(append(j.array, separator), message...)
	j.count++
}

func (j *clocklessJoiner) take() (array []byte, first int) {
	array, j.array, j.count = j.array, nil, 0
	return append(array, ']'), j.first
}

// hasUptime reports whether a payload is one valid message with a time since boot, and returns its note.
func hasUptime(payload []byte, now int64) (note string, ok bool) {
	if !mayHaveUptime(payload) {
		return "", false
	}
	scanner := clocklessScanners.Get().(*telemetry.Scanner)
	defer clocklessScanners.Put(scanner)
	msgs, err := scanner.Parse("", payload, now, nil)
	if err != nil || !msgs[0].HasUptime() {
		return "", false
	}
	return msgs[0].Warning(), true
}

// mayHaveUptime keeps ordinary messages from being parsed twice. It rules out timestamps that are texts without a year
// in the 1900s, or numbers with ten or more whole digits, which as seconds exceed telemetry.UnsetClockMax.
func mayHaveUptime(payload []byte) bool {
	const digitsMax = 9
	_, value, found := bytes.Cut(payload, []byte(`mestamp"`)) // the search is faster with a rare first byte
	if !found || payload[0] != '{' {
		return false
	}
	for len(value) > 0 && (value[0] == ':' || value[0] <= ' ') {
		value = value[1:]
	}
	if text, ok := bytes.CutPrefix(value, []byte(`"`)); ok {
		text, _, _ = bytes.Cut(text, []byte(`"`))
		return !bytes.HasPrefix(text, []byte("20")) && bytes.Contains(text, []byte("19"))
	}
	digits := 0
	for digits < len(value) && value[digits]-'0' <= 9 {
		digits++
	}
	return digits > 0 && digits <= digitsMax
}
