package testnode

import (
	"cmp"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// messagesAtOnce keeps a publish within the size of a log entry.
const messagesAtOnce = 2000

// Insert stores each point as a message, and returns the number of those that were new. The detectors give the scores. A point
// without a time of receipt is received at its own time.
func (n *Node) Insert(device string, points ...store.Point) (added int) {
	n.tb.Helper()
	for len(points) > 0 {
		p := &telemetry.Publish{Received: points[0].Received}
		for len(points) > 0 && len(p.Decoded) < messagesAtOnce && points[0].Received == p.Received {
			p.Decoded = append(p.Decoded, messageOf(device, &points[0]))
			points = points[1:]
		}
		if p.Received == 0 {
			p.Received = max(1, slices.MaxFunc(p.Decoded, func(a, b telemetry.Message) int { return cmp.Compare(a.Time, b.Time) }).Time)
		}
		results := make(chan telemetry.Result, 1)
		n.ingest.Publish(p, func(r telemetry.Result) { results <- r })
		result := <-results
		if result.Applied+result.Duplicate != len(p.Decoded) {
			n.tb.Fatalf("insert %d readings of %s: %+v", len(p.Decoded), device, result)
		}
		added += result.Applied
	}
	return added
}

func messageOf(device string, p *store.Point) telemetry.Message {
	value := telemetry.FloatValue(p.Value)
	switch {
	case p.Quality&telemetry.QualityBool != 0:
		value = telemetry.Value{Kind: telemetry.KindBool, Mantissa: int64(p.Value)}
	case telemetry.ParseKey(p.Sensor).IsText:
		value = telemetry.Value{Kind: telemetry.KindInt64, Mantissa: 1}
	}
	return telemetry.Message{Device: device, Time: p.Time, Readings: []telemetry.Reading{{Sensor: p.Sensor, Value: value}}}
}

// Bad is a number of bad quality in InsertSeries.
type Bad float64

// InsertSeries adds one reading per second, starting at a time in microseconds. Each value is a string, bool, float64 or Bad.
func (n *Node) InsertSeries(device, sensor string, start int64, values ...any) {
	n.tb.Helper()
	points := make([]store.Point, len(values))
	for i, value := range values {
		key := telemetry.Key{Sensor: sensor}
		p := &points[i]
		p.Time = start + int64(i)*1e6
		switch v := value.(type) {
		case string:
			key.IsText = true
			key.Text = v
		case bool:
			p.Quality = telemetry.QualityBool
			p.Value = map[bool]float64{true: 1}[v]
		case Bad:
			key.Status = telemetry.StatusBad
			p.Value = float64(v)
		default:
			p.Value = v.(float64)
		}
		p.Sensor = key.String()
	}
	n.Insert(device, points...)
}

// AddAlert puts an alert into the list of its shard as it is, and announces it to the event streams. It bypasses the log, which
// only a cluster of one node allows.
func (n *Node) AddAlert(kind v1.EventKind, a telemetry.Anomaly) {
	for m := range n.Host.Led() {
		if list, lock, _ := m.AlertList(); m.Shard() == telemetry.ShardOf(a.Device, shards) {
			lock.Lock()
			plant(list, a)
			lock.Unlock()
		}
	}
	n.Events.Publish(kind, a)
}

func plant(list *anomalies.State, a telemetry.Anomaly) {
	seq := list.Report(device.At{Now: a.Opened, Level: feature.Latest}, 0, a)
	if a.Closed != 0 {
		list.Close(device.At{Now: a.Closed, Level: feature.Latest}, seq)
	}
	*list.Listed(seq) = a
	list.TakeEvents()
}
