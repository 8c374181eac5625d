package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// item is a row of the input on its way: what is published of it, or why nothing is. Its place is what a state file
// would say when everything before it is done.
type item struct {
	first, last  int64 // lines that it takes, from 1
	more         bool  // the line goes on with the next item
	blank        bool  // it is no record
	offset, next int64
	body         []byte // JSON, nil for none
	device       string
	messages     int
	readings     int
	repeated     int      // readings that an earlier row has too
	expired      int      // readings from before Config.ExpiredBefore
	err          error    // why nothing of it is sent
	bad          []string // cells that are not sent, with the reason
}

// chunk is some items, so that the reader and the sender meet rarely.
type chunk struct {
	items []item
	err   error // the input ended with it after the items; nil at its regular end
	raw   int64 // bytes of the file read so far
}

const (
	chunkItems = 256
	chunkBytes = 64 << 10
	// chunksAhead keeps the reader busy while the sender works; 4 x 64 KiB.
	chunksAhead = 4
)

// maker turns rows into messages. It belongs to the goroutine that reads.
type maker struct {
	expiredBefore time.Time
	file          *datafile.File
	rows          *datafile.Rows
	existing      *existingSeries // may be nil
	ndjson        *ndjson         // of an input that has messages itself
	row           datafile.Row
	ahead         bool // row has been read already, with err
	err           error
	repeats       repeats
	backfill      string // see backfillMember; empty if an earlier release began the import
	replayed      int64  // records that an earlier run has accounted for
	seen          Contents
	minute        int64  // since 1970
	stamp         []byte // that minute in RFC 3339, up to the seconds
}

// read sends all items to out and closes it.
func (m *maker) read(ctx context.Context, out chan<- chunk) {
	defer close(out)
	for more := true; more; {
		var c chunk
		c, more = m.chunk()
		c.raw = m.file.Read()
		select {
		case out <- c:
		case <-ctx.Done():
			return
		}
	}
}

// replay passes by what an earlier run has sent, up to a line.
func (m *maker) replay(line int64) error {
	for {
		if err := m.next(); err != nil || m.row.Last > line {
			m.err, m.ahead = err, true
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		if !m.row.Blank {
			m.replayed++
		}
		if !m.row.Blank && m.row.Err == nil && m.row.Message == nil && len(m.row.Values) > 0 {
			m.repeats.count(&m.row)
		}
	}
}

// ended looks whether there is another row.
func (m *maker) ended() bool {
	m.err, m.ahead = m.next(), true
	return errors.Is(m.err, io.EOF)
}

// next reads a row, or takes the one that ended has read.
func (m *maker) next() error {
	if m.ahead {
		m.ahead = false
		return m.err
	}
	err := m.rows.Next(&m.row)
	if m.existing != nil && m.existing.err != nil {
		return m.existing.err
	}
	m.row.Values = append(m.row.Values, m.row.Marked...) // both are sent under sensors
	return err
}

// chunk reads until it is full, or the input has nothing more right now.
func (m *maker) chunk() (c chunk, more bool) {
	data := make([]byte, 0, chunkBytes)
	for len(c.items) < chunkItems && len(data) < chunkBytes/2 {
		if err := m.next(); err != nil {
			if !errors.Is(err, io.EOF) {
				c.err = fmt.Errorf("read %s after line %d: %w", m.file.Name(), m.row.Last, err)
			}
			return c, false
		}
		r := &m.row
		it := item{first: r.Line, last: r.Last, more: r.More, blank: r.Blank, offset: r.Offset, next: r.Next, err: r.Err}
		from := len(data)
		switch {
		case r.Blank || r.Err != nil:
		case r.Message != nil:
			it.device, it.messages, it.readings, it.err = m.ndjson.message(r.Message)
			data = appendWithMember(data, r.Message, m.backfill)
			it.body = data[from:]
			for i := 0; i < it.messages; i++ {
				msg := &m.ndjson.scratch[i]
				if reason := cmp.Or(msg.Note, msg.Loss); reason != "" {
					it.bad = append(it.bad, reason)
				}
				if m.seen.addMessage(msg); !msg.NoTime && m.expired(msg.Time) {
					it.expired += len(msg.Readings) + len(msg.Marked)
				}
			}
		default:
			if len(r.Bad) > 0 {
				it.bad = append(it.bad, r.Bad...)
			}
			m.seen.Missing += int64(len(r.Absent))
			if len(r.Values) == 0 && len(r.Absent) > 0 {
				it.device, it.messages = r.Device, 1
				data = m.message(data)
				it.body = data[from:]
			}
			if len(r.Values) > 0 {
				it.device, it.messages, it.readings = r.Device, 1, len(r.Values)
				it.repeated = m.repeats.count(r)
				if r.Timed && m.expired(r.Time) {
					it.expired = len(r.Values)
				}
				it.bad = appendUnstorable(appendRounded(it.bad, r), r)
				m.seen.addRow(r)
				data = m.message(data)
				it.body = data[from:]
			}
		}
		c.items = append(c.items, it)
		if !m.rows.Ready() {
			break // a live source may take its time
		}
	}
	return c, true
}

// appendUnstorable adds a reason for each text with a zero byte, which nodes acknowledge but do not store.
func appendUnstorable(bad []string, r *datafile.Row) []string {
	for i := range r.Values {
		v := &r.Values[i]
		var text string
		if bytes.Contains(v.Text, []byte(`\u0000`)) && json.Unmarshal(v.Text, &text) == nil && strings.Contains(text, "\x00") {
			bad = append(bad, fmt.Sprintf("%s the text %.40q contains a zero byte, and is not stored", v.Key, text))
		}
	}
	return bad
}

func (m *maker) expired(micros int64) bool {
	return !m.expiredBefore.IsZero() && micros < m.expiredBefore.UnixMicro()
}

// repeats finds readings that equal an earlier one of the same device, time and sensor, which the cluster stores
// once. It knows the rows of a device that follow each other at one time.
type repeats struct {
	keep    bool // give each a time of its own
	devices map[string]*instant
	name    string // of last
	last    *instant
}

// instant is what a device has said at its latest time.
type instant struct {
	time int64
	rows int64
	said []byte // the readings in JSON, each behind a comma
}

const (
	// repeatDevicesMax and saidBytesMax bound what is remembered: a file of more devices at a time, or with more
	// readings at one, has some of its repeats not counted.
	repeatDevicesMax = 100_000
	saidBytesMax     = 64 << 10
)

func (p *repeats) count(r *datafile.Row) int {
	if !r.Timed {
		return 0
	}
	if p.last == nil || p.name != r.Device {
		p.last, p.name = p.devices[r.Device], strings.Clone(r.Device)
		if p.last == nil {
			if p.devices == nil || len(p.devices) >= repeatDevicesMax {
				p.devices = map[string]*instant{}
			}
			p.last = &instant{time: -1}
			p.devices[p.name] = p.last
		}
	}
	at, n := p.last, 0
	if at.time != r.Time {
		at.time, at.rows, at.said = r.Time, 0, at.said[:0]
	}
	var reading []byte
	for i := range r.Values {
		v := &r.Values[i]
		from := len(at.said)
		if from > saidBytesMax {
			break
		}
		at.said = append(append(append(at.said, ','), v.Key...), v.Text...)
		at.said = append(append(at.said, v.Status...), ',')
		if at.rows == 0 {
			continue
		}
		if reading = at.said[from:]; bytes.Contains(at.said[:from], reading) {
			n++
		}
	}
	at.rows++
	if n > 0 && p.keep {
		r.Time += at.rows - 1
		return 0
	}
	return n
}

// ndjson checks lines of messages with the scanner that the nodes use, so that
// what they would put in quarantine is reported with its line instead.
type ndjson struct {
	scanner  *telemetry.Scanner
	fallback string // device of lines that name none
	scratch  []telemetry.Message
}

var errDevices = errors.New("messages from several devices on one line: use a separate line per device")

// message checks one line; an array may hold several messages of one device.
func (n *ndjson) message(text []byte) (device string, messages, readings int, err error) {
	n.scratch, err = n.scanner.Parse("", text, 0, n.scratch[:0])
	if err == nil && n.fallback != "" && len(n.scratch) > 0 && n.scratch[0].Reason != "" {
		n.scratch, err = n.scanner.Parse(n.fallback, text, 0, n.scratch[:0])
	}
	if err != nil {
		return "", 0, 0, err
	}
	for i := range n.scratch {
		m := &n.scratch[i]
		if m.Reason != "" {
			return "", 0, 0, errors.New(m.Reason)
		}
		if m.Device != n.scratch[0].Device {
			return "", 0, 0, errDevices
		}
		readings += len(m.Readings) + len(m.Marked)
	}
	return strings.Clone(n.scratch[0].Device), len(n.scratch), readings, nil
}

// describe is what the user has said of the input, as the state file keeps it. What was there in the first version
// of that file comes first and in the same form.
func describe(o *datafile.Options, kind string, keepRepeats bool) string {
	if kind == datafile.KindMessages {
		return fmt.Sprintf("ndjson device-id=%q", o.DeviceID)
	}
	base := ""
	if !o.TimeBase.IsZero() {
		base = o.TimeBase.UTC().Format(time.RFC3339Nano)
	}
	text := fmt.Sprintf("csv device=%q device-id=%q time=%q unit=%q layout=%q base=%q step=%v sensors=%q no-header=%v columns=%q delimiter=%q",
		o.Device, o.DeviceID, o.Time, o.TimeUnit, o.TimeLayout, base, o.TimeStep, o.Sensors, o.NoHeader, o.Names, o.Delimiter)
	more := struct {
		Encoding  string    `json:"encoding,omitempty"`
		Decimal   string    `json:"decimal,omitempty"`
		DateOrder string    `json:"date_order,omitempty"`
		TimeZone  string    `json:"time_zone,omitempty"`
		Member    string    `json:"member,omitempty"`
		Records   string    `json:"records,omitempty"`
		Sheets    []string  `json:"sheets,omitempty"`
		Map       []string  `json:"map,omitempty"`
		Repeats   bool      `json:"keep_repeats,omitempty"`
		Quality   []string  `json:"quality,omitempty"`
		NoValue   []string  `json:"no_value,omitempty"`
		From      time.Time `json:"time_from,omitzero"`
		To        time.Time `json:"time_to,omitzero"`
	}{o.Encoding, o.Decimal, o.DateOrder, o.TimeZone, o.Member, o.Records, o.Sheets, o.Map, keepRepeats, o.Quality, o.NoValue, o.TimeFrom, o.TimeTo}
	if o.Fixed { // earlier releases did not record the markers of a format file
		more.NoValue = nil
	}
	if b, err := json.Marshal(more); err == nil && len(b) > 2 {
		text += " " + string(b)
	}
	return text
}
