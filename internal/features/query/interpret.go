package query

import (
	"context"
	"errors"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// labeler returns the declarations that give invalid readings their status, for some devices or all. They are nil unless the
// response includes bad readings, because only then does it have statuses that are not good.
func (s *routes) labeler(ctx context.Context, include telemetry.Quality, ids, sensors []string) (*interpret.Declarations, error) {
	if include&telemetry.QualityBad == 0 {
		return nil, nil
	}
	return interpret.NewDeclarations(interpret.Restricting(s.Sensors.For(sensors)), func(selector string) (selected []string, _ error) {
		q := fleet.DeviceQuery{IDs: ids, Where: selector, Limit: max(devicesListed, len(ids))}
		for {
			page, err := s.Fleet.Devices(ctx, q)
			for i := range page {
				selected = append(selected, page[i].ID)
			}
			if err != nil || ids != nil || len(page) < q.Limit {
				return selected, err
			}
			q.After = page[len(page)-1].ID
		}
	})
}

// latestNames lists the series that have a latest value.
func latestNames(list []v1.Reading) []string {
	names := make([]string, len(list))
	for i := range list {
		names[i] = list[i].Sensor
	}
	return names
}

// resolveSensors replaces each name that a device has only with tags by those series.
func resolveSensors(names, series []string) (resolved []string) {
	for _, name := range names {
		if found := interpret.Resolve(name, series); len(found) > 0 {
			resolved = append(resolved, found...)
		} else {
			resolved = append(resolved, name)
		}
	}
	return resolved
}

// taggedReadings answers a query that has found nothing with the tagged series that its names stand for.
func (s *routes) taggedReadings(ctx context.Context, q store.Query, sensors []string) ([]store.Point, error) {
	if len(sensors) == 0 {
		return nil, nil
	}
	d, err := s.Fleet.Device(ctx, q.Device)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	series := resolveSensors(sensors, latestNames(d.AllLatest()))
	switch {
	case err != nil || slices.Equal(series, sensors):
		return nil, err
	case len(series) > httpapi.SensorsMax:
		return nil, httpapi.Invalidf("the sensors have %d tagged series: name at most %d of them, or use an export", len(series), httpapi.SensorsMax)
	}
	slices.Sort(series)
	return s.sensorReadings(ctx, q, slices.Compact(series))
}
