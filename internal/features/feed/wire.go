package feed

import (
	"encoding/json/jsontext"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// recordBytes is the usual size of a record in JSON.
const recordBytes = 220

// appendRecords appends the JSON of each record and a separator. Reflection would take most of the time of a read.
func appendRecords(b []byte, records []store.Record, separator byte) []byte {
	b = slices.Grow(b, len(records)*recordBytes)
	for i := range records {
		b = append(AppendRecord(b, &records[i]), separator)
	}
	return b
}

// AppendRecord appends a record as the JSON of a v1.FeedRecord.
func AppendRecord(b []byte, r *store.Record) []byte {
	text := func(name, value string) {
		b, _ = jsontext.AppendQuote(append(b, name...), value) // it replaces invalid UTF-8
	}
	timestamp := func(name string, at int64) {
		b, _ = v1.Time(at).AppendText(append(append(b, name...), '"')) // never fails
		b = append(b, '"')
	}
	key := telemetry.ParseKey(r.Sensor)
	text(`{"id":`, r.ID())
	text(`,"device_id":`, r.Device)
	timestamp(`,"time":`, r.Time)
	text(`,"sensor":`, key.Sensor)
	if key.IsText {
		text(`,"value":null,"text":`, key.Text)
	} else {
		b = v1.AppendFloat(append(b, `,"value":`...), r.Value, 64)
	}
	if key.Status != telemetry.StatusGood {
		text(`,"status":`, string(key.Status))
	}
	b = v1.AppendFloat(append(b, `,"score":`...), float64(r.Score), 32)
	if quality := r.Quality | key.Quality(); quality != 0 {
		b = strconv.AppendUint(append(b, `,"quality":`...), uint64(quality), 10)
	}
	timestamp(`,"received":`, r.Received)
	return append(b, '}')
}
