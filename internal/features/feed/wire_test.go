package feed

import (
	"encoding/json"
	"math"
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestAppendedRecordIsTheJSONOfItsWireForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := telemetry.Key{
			Sensor: rapid.StringMatching(`[a-z"<é\\]{1,5}`).Draw(t, "sensor"),
			Status: rapid.SampledFrom([]telemetry.Status{telemetry.StatusGood, telemetry.StatusBad}).Draw(t, "status"),
			IsText: rapid.Bool().Draw(t, "is text"), Text: rapid.String().Draw(t, "text"),
		}
		r := store.Record{Device: "pump-7", Point: store.Point{
			Time: rapid.Int64Range(0, 1<<52).Draw(t, "time"), Received: rapid.Int64Range(0, 1<<52).Draw(t, "received"), Sensor: key.String(),
			Value: rapid.Float64().Draw(t, "value"), Score: rapid.Float32Range(0, 1).Draw(t, "score"), Quality: telemetry.Quality(rapid.Byte().Draw(t, "quality")),
		}}
		var got v1.FeedRecord
		if err := json.Unmarshal(AppendRecord(nil, &r), &got); err != nil {
			t.Fatal(err)
		}
		again, _ := json.Marshal(got)
		if want, _ := json.Marshal(wireRecord(&r)); string(again) != string(want) {
			t.Fatalf("got %s, want %s", again, want)
		}
	})
}

// wireRecord returns the wire form of a record.
func wireRecord(r *store.Record) v1.FeedRecord {
	key := telemetry.ParseKey(r.Sensor)
	out := v1.FeedRecord{
		ID: r.ID(), Device: r.Device, Time: v1.Time(r.Time), Sensor: key.Sensor, Value: v1.Float(r.Value), Status: key.Status,
		Score: r.Score, Quality: r.Quality | key.Quality(), Received: v1.Time(r.Received),
	}
	if key.IsText {
		out.Value, out.Text = v1.Float(math.NaN()), new(key.Text)
	}
	return out
}
