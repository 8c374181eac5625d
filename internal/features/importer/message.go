package importer

import (
	"bytes"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// message appends the JSON of the row.
func (m *maker) message(dst []byte) []byte {
	r := &m.row
	dst = append(append(append(dst, `{"device_id":"`...), r.Device...), '"')
	if r.Timed {
		dst = append(m.time(append(dst, `,"timestamp":"`...), r.Time), '"')
	}
	dst = appendObject(append(dst, m.backfill...), `,"sensors":`, append(r.Values, r.Absent...))
	var quality []datafile.Value
	for _, v := range r.Marked {
		if v.Status != telemetry.StatusGood {
			quality = append(quality, datafile.Value{Key: v.Key, Text: strconv.AppendQuote(nil, string(v.Status))})
		}
	}
	dst = appendObject(dst, `,"quality":`, quality)
	return append(appendObject(dst, `,"metadata":`, r.Attributes), '}')
}

// appendObject appends a key with an object of values, unless there are none.
func appendObject(dst []byte, key string, values []datafile.Value) []byte {
	if len(values) == 0 {
		return dst
	}
	dst = append(append(dst, key...), '{')
	for i := range values {
		dst = append(append(append(dst, values[i].Key...), values[i].Text...), ',')
	}
	dst[len(dst)-1] = '}'
	return dst
}

// backfillMember returns the JSON member that marks a message as history, with a leading comma.
func backfillMember(notify bool) string {
	if notify {
		return `,"backfill":` + telemetry.BackfillNotify.JSON()
	}
	return `,"backfill":` + telemetry.BackfillQuiet.JSON()
}

// appendWithMember appends a valid payload, adding a member to each message. It comes last, so that it overrides one of
// the same name. A payload that would become too large is left as it is; the client ID still marks it as history.
func appendWithMember(dst, payload []byte, member string) []byte {
	from, depth, quoted := len(dst), 0, false
	for i := 0; i < len(payload); i++ {
		switch c := payload[i]; {
		case c == '\\' && i+1 < len(payload):
			dst = append(dst, c)
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			depth++
		case c == '}':
			if depth--; depth == 0 && !bytes.HasSuffix(bytes.TrimSpace(payload[:i]), []byte{'{'}) {
				dst = append(dst, member...)
			}
		}
		dst = append(dst, payload[i])
	}
	if len(dst)-from > telemetry.PayloadBytesMax {
		return append(dst[:from], payload...)
	}
	return dst
}

// time appends a time as RFC 3339. Most rows share the minute with the one before.
func (m *maker) time(dst []byte, us int64) []byte {
	const minute = 60_000_000
	if m.stamp == nil || us/minute != m.minute {
		m.minute = us / minute
		m.stamp = time.UnixMicro(m.minute*minute).UTC().AppendFormat(m.stamp[:0], "2006-01-02T15:04:")
	}
	rest := us % minute
	s, fraction := rest/1_000_000, rest%1_000_000
	dst = append(dst, m.stamp...)
	dst = append(dst, byte('0'+s/10), byte('0'+s%10))
	if fraction > 0 {
		dst = append(dst, '.')
		for scale := int64(100_000); fraction > 0; scale /= 10 {
			dst = append(dst, byte('0'+fraction/scale))
			fraction %= scale
		}
	}
	return append(dst, 'Z')
}
