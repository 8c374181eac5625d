package alerts

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/detection"
)

// StoredDetection returns the control of the stored detector settings.
func (b *Service) StoredDetection() *detection.Control {
	return &detection.Control{Documents: b.Documents, Shards: b.Shards.Detections}
}

// Target sets how many false alarms a device may raise in 30 days, cluster-wide.
// It returns when that is recorded; the shards follow. ErrInvalid for a number that is out of range.
func (b *Service) Target(ctx context.Context, perMonth float64) error {
	return coordinator.AsInvalid(b.StoredDetection().SetAlarms(ctx, perMonth))
}

// Range says what a sensor can measure, on every device; clear makes it
// unknown again. ErrInvalid for an empty range.
func (b *Service) Range(ctx context.Context, r v1.SensorRange, clear bool) error {
	if clear {
		return coordinator.AsInvalid(b.StoredDetection().ClearRange(ctx, r.Sensor))
	}
	return coordinator.AsInvalid(b.StoredDetection().SetRange(ctx, r.Sensor, detection.Range{Min: float64(r.Min), Max: float64(r.Max)}))
}

// Settings are what Target and Range have set, and which shards do not follow yet.
func (b *Service) Settings(ctx context.Context) (v1.WatchSettings, error) {
	s, behind, err := b.StoredDetection().Read(ctx)
	if err != nil {
		return v1.WatchSettings{}, err
	}
	s = b.Fleet.WithDeclarations(ctx, s)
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
