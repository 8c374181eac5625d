package datafile

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/influxdata/line-protocol/v2/lineprotocol"
)

// The columns or tags of recorded MQTT messages, as Telegraf and the database sinks of brokers name them.
const (
	topicName     = "topic"
	payloadName   = "payload"
	collectorName = "host"
)

// recordedDevice stands for the devices, which only the mappings know.
const recordedDevice = "mapped"

// Recorded is a row of a file with Format.Topics: an MQTT message, or what a collector has kept of it.
type Recorded struct {
	Topic   string
	Time    int64   // microseconds
	Payload []byte  // nil unless the file has it
	Fields  []Value // otherwise the flattened members of the payload, with Sensor and Text
	Tags    []Value // of line protocol, which may be members too
}

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$`)

// The values of Column.Part.
const (
	partTopic   = "topic"
	partPayload = "payload"
	partMember  = "member"
)

// topics gives the columns of recorded messages their parts.
func (d *decider) topics() error {
	topic := d.f.index(topicName)
	payload := d.f.index(payloadName)
	switch {
	case d.f.Influx:
		return errors.New("--mapped cannot read annotated CSV: export line protocol instead")
	case topic < 0:
		return fmt.Errorf("--mapped needs a column named %s; the columns are %s", topicName, listed(d.names))
	case len(d.times) != 1:
		return errors.New("--mapped needs one time per row: name its column with --time")
	case payload < 0 && slices.ContainsFunc(d.names, func(name string) bool { return strings.HasPrefix(name, payloadName+".") }):
		return errors.New("--mapped needs the payload as a string, not as an object")
	}
	for i, name := range d.names {
		switch c := &d.f.Columns[i]; {
		case c.Is != "" && c.Is != IsSkip && c.Is != IsTime:
			return fmt.Errorf("--mapped takes all names from the mappings, so --map can give column %s only the roles @time and @skip", shown(name))
		case d.used(i):
			continue
		case i == topic:
			c.Part = partTopic
		case i == payload:
			c.Part = partPayload
		case payload < 0 && name != collectorName && name != "":
			c.Part = partMember
		}
		d.f.Columns[i].Is = IsSkip
	}
	d.f.DeviceID = recordedDevice
	return nil
}

// Converted is a telemetry message that was made of a recorded one, or the reason why a part of it gave none.
type Converted struct {
	Message []byte
	Err     error
}

// recording turns each row into the rows of its messages.
type recording struct {
	convert func(*Recorded) ([]Converted, error)
	row     Row         // the place of the waiting messages
	waiting []Converted // of the current row
}

// Convert makes Next return a Row with a Message for each result of convert. It needs Format.Topics. An error ends the walk.
func (r *Rows) Convert(convert func(*Recorded) ([]Converted, error)) {
	r.recording = &recording{convert: convert}
}

func (r *Rows) nextConverted(row *Row) error {
	c := r.recording
	if len(c.waiting) == 0 {
		if err := r.nextRow(row); err != nil || row.Blank || row.Err != nil || r.r.rec.valueless {
			return err
		}
		c.row = Row{Line: row.Line, Last: row.Last, More: row.More, Offset: row.Offset, Next: row.Next}
		m, err := r.r.recorded(row)
		if err != nil {
			c.waiting = []Converted{{Err: err}}
		} else if c.waiting, err = c.convert(m); err != nil {
			return err
		}
		r.records += int64(max(len(c.waiting)-1, 0))
	}
	*row = c.row
	if len(c.waiting) > 0 {
		row.Message = c.waiting[0].Message
		row.Err = c.waiting[0].Err
		c.waiting = c.waiting[1:]
		row.More = row.More || len(c.waiting) > 0
	}
	return nil
}

// recorded returns the message of the row that has just been read.
func (r *reader) recorded(row *Row) (*Recorded, error) {
	m := &Recorded{Time: row.Time}
	if r.f.Kind == KindLineProtocol {
		m.readPoint(r.rec.point)
	}
	for i, c := range r.f.Columns {
		switch cell := cellAt(r.rec.cells, i); {
		case c.Part == partTopic:
			m.Topic = string(cell)
		case c.Part == partPayload:
			m.Payload = []byte(string(cell))
		case (c.Part == partMember || isSensor(c.Is)) && len(cell) > 0: // keys that a pipe brings later become sensors
			m.Fields = append(m.Fields, Value{Sensor: c.Name, Text: r.memberOf(cell)})
		}
	}
	switch {
	case m.Topic == "":
		return nil, errors.New("the topic is missing")
	case !row.Timed:
		return nil, errors.New("the timestamp is missing")
	}
	return m, nil
}

// memberOf returns a cell in JSON. psql writes booleans as t and f.
func (r *reader) memberOf(cell []byte) []byte {
	switch s := string(cell); {
	case s == "t" || s == "true":
		return []byte("true")
	case s == "f" || s == "false":
		return []byte("false")
	case jsonNumber.Match(cell):
		return cell
	}
	return quote(string(cell))
}

// readPoint reads line protocol that is known to be valid.
func (m *Recorded) readPoint(point []byte) {
	d := lineprotocol.NewDecoderWithBytes(point)
	d.Next()
	for key, value, _ := d.NextTag(); key != nil; key, value, _ = d.NextTag() {
		if string(key) == topicName {
			m.Topic = string(value)
		} else {
			m.Tags = append(m.Tags, Value{Sensor: string(key), Text: quote(string(value))})
		}
	}
	for key, value, _ := d.NextField(); key != nil; key, value, _ = d.NextField() {
		m.Fields = append(m.Fields, Value{Sensor: string(key), Text: fieldText(value)})
	}
}

func fieldText(v lineprotocol.Value) []byte {
	switch v.Kind() {
	case lineprotocol.String:
		return quote(v.StringV())
	case lineprotocol.Float:
		return strconv.AppendFloat(nil, v.FloatV(), 'f', -1, 64)
	default:
		return fmt.Append(nil, v.Interface())
	}
}

// hasTopicTag reports whether a point seems to come from Telegraf's MQTT input.
func hasTopicTag(point []byte) bool {
	key, _, _ := bytes.Cut(point, []byte(" "))
	return slices.ContainsFunc(strings.Split(string(key), ","), func(tag string) bool { return strings.HasPrefix(tag, topicName+"=") })
}
