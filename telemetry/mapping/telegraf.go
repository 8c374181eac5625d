package mapping

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/influx"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// telegraf reads metrics as Telegraf publishes them, as JSON or as line protocol, one or a batch. The names are
// those that the same metrics have over HTTP.
func telegraf(m *Message, out *telemetry.Builder) error {
	rule := series.Rule{DeviceLabels: []string{"host"}, Device: m.Device}
	if m.tags != nil {
		rule.DeviceLabels = m.tags.Tags(rule.DeviceLabels)
		if m.Device != "" { // otherwise such metrics are quarantined
			rule.Unmatched = m.tags.Request(m.Device).Add
		}
	}
	if text := bytes.TrimSpace(m.Payload); len(text) == 0 || text[0] != '{' {
		return lineProtocol(m.Payload, rule, out)
	}
	text, err := telemetry.CheckJSON(m.Payload)
	if err != nil {
		return err
	}
	namer := series.NewNamer(rule)
	payload := gjson.ParseBytes(text)
	batch := member(payload, "metrics")
	if !batch.IsArray() {
		return metric(payload, namer, m, out)
	}
	batch.ForEach(func(_, one gjson.Result) bool {
		err = metric(one, namer, m, out)
		return err == nil
	})
	return err
}

// metric writes one metric in JSON.
func metric(v gjson.Result, namer *series.Namer, m *Message, out *telemetry.Builder) error {
	name, fields, at := member(v, "name"), member(v, "fields"), member(v, "timestamp")
	if name.Type != gjson.String || !fields.IsObject() {
		return errors.New("a metric has no name or no fields")
	}
	namer.Begin([]byte(name.Str))
	member(v, "tags").ForEach(func(k, value gjson.Result) bool {
		namer.Label([]byte(k.Str), []byte(value.Str))
		return true
	})
	device := namer.Device()
	if device == "" {
		return fmt.Errorf("metric %s has no host tag, and the topic does not identify a device", name.Str)
	}
	t, known, ok := telemetry.TimeOf([]byte(at.Raw), nil, m.Received)
	if !ok || !known && t >= telemetry.UptimeMax {
		return fmt.Errorf("metric %s: invalid timestamp %s", name.Str, at.Raw)
	}
	status, _ := series.ParseQuality(cmp.Or(member(fields, series.QualityField).Str, member(member(v, "tags"), series.QualityField).Str))
	out.Begin(device, t)
	fields.ForEach(func(k, value gjson.Result) bool {
		if value.Type == gjson.String {
			namer.Text(out, []byte(k.Str), value.Str, status)
		} else {
			out.Raw(namer.Describe(out, []byte(k.Str)), []byte(value.Raw))
			out.Status(status)
		}
		return true
	})
	return nil
}

// lineProtocol writes the points of a payload. A line that is none spoils all of them: Telegraf writes no such lines.
func lineProtocol(payload []byte, rule series.Rule, out *telemetry.Builder) error {
	r := influx.NewReader(bytes.NewReader(payload), rule, influx.Nanosecond)
	for {
		part, _, err := r.Next(nil)
		if bad, _ := r.Rejected(); len(bad) > 0 {
			return fmt.Errorf("line %d: %s", bad[0].Line, bad[0].Reason)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		copyMessages(part, out)
	}
}

// copyMessages writes the messages of an array once more.
func copyMessages(array []byte, out *telemetry.Builder) {
	gjson.ParseBytes(array).ForEach(func(_, m gjson.Result) bool {
		at := int64(telemetry.NoTime)
		if stamp := member(m, "timestamp"); stamp.Exists() {
			at, _, _ = telemetry.TimeOf([]byte(stamp.Raw), nil, 0) // it was written by a Builder
		}
		out.Begin(member(m, "device_id").Str, at)
		quality := member(m, "quality").Map()
		member(m, "sensors").ForEach(func(k, value gjson.Result) bool {
			out.Raw(k.Str, []byte(value.Raw))
			out.Status(telemetry.Status(quality[k.Str].Str))
			return true
		})
		member(m, "metadata").ForEach(func(k, value gjson.Result) bool {
			out.Attribute(k.Str, value.Str)
			return true
		})
		return true
	})
}
