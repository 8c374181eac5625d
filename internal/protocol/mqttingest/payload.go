package mqttingest

import (
	"strconv"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// Payload returns the JSON that the scanner reads as m, for subscribers and the quarantine.
func Payload(m *telemetry.Message) []byte {
	b := appendQuoted(append(make([]byte, 0, 128+32*len(m.Readings)), `{"device_id":`...), m.Device)
	b = time.UnixMicro(m.Time).UTC().AppendFormat(append(b, `,"timestamp":"`...), time.RFC3339Nano)
	b = append(b, `","sensors":{`...)
	quality, metadata := []byte(`},"quality":{`), []byte(`},"metadata":{`)
	for _, r := range m.Readings {
		k := telemetry.ParseKey(r.Sensor)
		if b = appendName(b, k.Sensor); k.IsText {
			b = appendQuoted(b, k.Text)
		} else {
			b = appendValue(b, r.Value)
		}
		if k.Status != telemetry.StatusGood {
			quality = appendQuoted(appendName(quality, k.Sensor), string(k.Status))
		}
	}
	for _, a := range m.Attributes {
		metadata = appendQuoted(appendName(metadata, a.Key), a.Value)
	}
	for _, object := range [...][]byte{quality, metadata} {
		if object[len(object)-1] != '{' {
			b = append(b, object...)
		}
	}
	if b = append(b, '}'); m.Backfill != telemetry.Live {
		b = append(append(b, `,"backfill":`...), m.Backfill.JSON()...)
	}
	return append(b, '}')
}

func appendName(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}
	return append(appendQuoted(b, name), ':')
}

// appendQuoted shortens a text that is too long for any part of a message. It remains too long.
func appendQuoted(b []byte, text string) []byte {
	return gjson.AppendJSONString(b, text[:min(len(text), telemetry.AttributeBytesMax+1)])
}

func appendValue(b []byte, v telemetry.Value) []byte {
	switch v.Kind {
	case telemetry.KindBool:
		return strconv.AppendBool(b, v.Mantissa != 0)
	case telemetry.KindInt64:
		return strconv.AppendInt(b, v.Mantissa, 10)
	case telemetry.KindDecimal:
		return strconv.AppendFloat(b, v.Float64(), 'f', -1, 64)
	}
	return strconv.AppendFloat(b, v.Float64(), 'g', -1, 64)
}
