package importreport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/internal/features/importer"
)

const seriesUnknown = "warning: the series of devices cannot be read through --api, so typed value columns are stored under " +
	"the sensor's name, and series such as NAME.dbl_v are not continued"

// OpenSeries returns a lookup of existing series. Without an API or the right to read, it warns once and finds none.
func OpenSeries(flags connect.APIFlags, target connect.PublishTarget, warnings io.Writer) (importer.SeriesLookup, error) {
	s := &clusterSeries{warnings: warnings}
	if target.Cluster == "" {
		return s.lookUp, nil
	}
	return s.lookUp, flags.With(func(cl *client.Client) error {
		s.client = cl // Close only drops idle connections
		return nil
	})
}

type clusterSeries struct {
	client   *client.Client // nil if the series cannot be read
	warnings io.Writer
}

func (s *clusterSeries) lookUp(ctx context.Context, id string) (map[string]int64, error) {
	if s.client == nil {
		fmt.Fprintln(s.warnings, seriesUnknown)
		s.warnings = io.Discard
		return nil, nil
	}
	device, err := s.client.Device(ctx, id)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	if p, ok := errors.AsType[*v1.Problem](err); ok && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden) {
		s.client = nil
		return s.lookUp(ctx, id)
	}
	series := map[string]int64{}
	for _, r := range slices.Concat(device.Latest, device.States) {
		series[r.Sensor] = max(series[r.Sensor], int64(r.Time))
	}
	return series, err
}
