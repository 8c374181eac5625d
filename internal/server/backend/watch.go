package backend

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

type detectors interface {
	PostFindings(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)
	// Detections are the settings that the shards have, by number.
	Detections(context.Context) ([]detection.Shard, error)
}

func (b *Backend) detection() *detection.Control {
	return &detection.Control{Documents: b.Documents, Shards: b.Shards.Detections}
}

// Target implements api.Watch.
func (b *Backend) Target(ctx context.Context, perMonth float64) error {
	return refused(b.detection().SetAlarms(ctx, perMonth))
}

// Range implements api.Watch.
func (b *Backend) Range(ctx context.Context, r v1.SensorRange, clear bool) error {
	if clear {
		return refused(b.detection().ClearRange(ctx, r.Sensor))
	}
	return refused(b.detection().SetRange(ctx, r.Sensor, detection.Range{Min: float64(r.Min), Max: float64(r.Max)}))
}

// Settings implements api.Watch.
func (b *Backend) Settings(ctx context.Context) (v1.WatchSettings, error) {
	s, behind, err := b.detection().Read(ctx)
	if err != nil {
		return v1.WatchSettings{}, err
	}
	s = b.withDeclarations(ctx, s)
	out := v1.WatchSettings{AlarmsPerDeviceMonth: v1.Float(s.Alarms()), Ranges: []v1.SensorRange{}, MinChanges: s.MinChanges}
	out.EndAfter = v1.FormatEndAfter(s.EndAfter)
	for _, r := range s.List() {
		out.Ranges = append(out.Ranges, v1.SensorRange{Sensor: r.Sensor, Min: v1.Float(r.Min), Max: v1.Float(r.Max)})
	}
	for _, b := range behind {
		out.Behind = append(out.Behind, v1.ShardBehind{ID: b.Shard, Reason: b.Err.Error()})
	}
	return out, nil
}
