package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// topicsMax bounds the topics whose series are remembered.
const topicsMax = 1 << 20

// mapper converts recorded MQTT messages as the cluster converts live ones.
type mapper struct {
	*mapping.Mapper
	lookUp  func(device string) (map[string]int64, error) // may be nil
	nested  map[string]map[string]string                  // by topic, see mapping.Mapper.Unflatten
	scanner *telemetry.Scanner
	scratch []telemetry.Message
}

func newMapper(ctx context.Context, cfg *Config) *mapper {
	m := &mapper{Mapper: cfg.Mappings, scanner: telemetry.NewScanner(), nested: map[string]map[string]string{}}
	if cfg.Series != nil {
		m.lookUp = func(device string) (map[string]int64, error) { return cfg.Series(ctx, device) }
	}
	return m
}

func unconverted(format string, args ...any) []datafile.Converted {
	return []datafile.Converted{{Err: fmt.Errorf(format, args...)}}
}

// convert returns the messages of a row. The error is that of a lookup.
func (m *mapper) convert(r *datafile.Recorded) (out []datafile.Converted, err error) {
	topic := telemetry.ParseTopic(r.Topic)
	p := &telemetry.Publish{Topic: r.Topic, Payload: r.Payload, Received: r.Time}
	native := r.Payload != nil && (topic.Kind == telemetry.TopicDevice || topic.Kind == telemetry.TopicGateway)
	if !native && !m.Covers(r.Topic) {
		return unconverted("no mapping covers the topic %.200q", r.Topic), nil
	}
	if r.Payload == nil && !m.Ignores(r.Topic) {
		if p.Payload, err = m.unflatten(r); p.Payload == nil {
			return unconverted("the mapping of the topic %.200q needs the original payload", r.Topic), err
		}
	}
	if len(p.Payload) == 0 {
		return nil, nil
	}
	device := ""
	switch mapped := m.Map(p, ""); {
	case p.Quarantine != "":
		return unconverted("%s", p.Quarantine), nil
	case !mapped && !native:
		return nil, nil
	case !mapped && !gjson.ValidBytes(p.Payload):
		return unconverted("the payload is not JSON"), nil
	case !mapped && topic.Kind == telemetry.TopicDevice:
		device = topic.ID
	}
	for _, message := range gjson.ParseBytes(p.Payload).Array() {
		out = append(out, m.complete(message.Raw, device, r.Time))
	}
	for _, part := range p.Unread {
		out = append(out, datafile.Converted{Err: errors.New(part.Reason)})
	}
	return out, nil
}

// complete gives a message the device of its topic and the time of its row, unless it has its own.
func (m *mapper) complete(text, device string, received int64) datafile.Converted {
	var err error
	m.scratch, err = m.scanner.Parse(device, []byte(text), received, m.scratch[:0])
	switch {
	case err != nil:
		return datafile.Converted{Err: err}
	case len(m.scratch) != 1 || !strings.HasSuffix(text, "}"):
		return datafile.Converted{Err: errors.New("a message must be a JSON object")}
	case m.scratch[0].Reason != "":
		return datafile.Converted{Err: errors.New(m.scratch[0].Reason)}
	}
	out := []byte(strings.TrimSuffix(text, "}")) // of members with the same name, the last one counts
	if device != "" {
		out = strconv.AppendQuote(append(out, `,"device_id":`...), device)
	}
	if m.scratch[0].NoTime {
		out = strconv.AppendQuote(append(out, `,"timestamp":`...), time.UnixMicro(received).UTC().Format(time.RFC3339Nano))
	}
	return datafile.Converted{Message: append(out, '}')}
}

// unflatten looks up the series of a topic's device once, so that the fields continue them.
func (m *mapper) unflatten(r *datafile.Recorded) (payload []byte, err error) {
	members := make([]mapping.Member, 0, len(r.Fields)+len(r.Tags))
	for _, v := range r.Fields {
		members = append(members, mapping.Member{Name: v.Sensor, Value: v.Text})
	}
	for _, v := range r.Tags {
		members = append(members, mapping.Member{Name: v.Sensor, Value: v.Text, Optional: true})
	}
	nested, known := m.nested[r.Topic]
	if !known && m.lookUp != nil {
		device, _ := m.Peek(&telemetry.Publish{Topic: r.Topic, Payload: m.Unflatten(r.Topic, members, nil), Received: r.Time}, "")
		if nested, err = m.nestedSeries(device); err != nil {
			return nil, err
		}
		if len(m.nested) >= topicsMax {
			clear(m.nested)
		}
		m.nested[r.Topic] = nested
	}
	return m.Unflatten(r.Topic, members, nested), nil
}

// nestedSeries returns the dotted names of a device's series by their flattened ones.
func (m *mapper) nestedSeries(device string) (nested map[string]string, err error) {
	if device == "" {
		return nil, nil
	}
	series, err := m.lookUp(device)
	if err != nil {
		return nil, fmt.Errorf("look up the series of device %s: %w", device, err)
	}
	for name := range series {
		flat := strings.ReplaceAll(name, ".", "_")
		if flat == name || series[flat] > series[name] { // of two spellings, the later one is live
			continue
		}
		if nested == nil {
			nested = map[string]string{}
		}
		nested[flat] = max(nested[flat], name)
	}
	return nested, nil
}
