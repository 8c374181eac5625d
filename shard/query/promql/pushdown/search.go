package pushdown

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/scan"
)

// The bounds of a search keep a device that invents names from failing the queries of a whole fleet.
const (
	searchNamesMax  = 100_000         // per device
	searchBytesMax  = 16 << 20        // of those names, which must fit into one response
	searchTimeMax   = 3 * time.Second // per request
	searchWindowMin = int64(time.Hour / time.Microsecond)
	searchWindowMax = 10 * 365 * 24 * searchWindowMin // a longer window covers the rest of the period
	searchGrowth    = 16
)

var errSearchLimit = errors.New("the search has reached a limit")

// UnlistedWarning describes a device whose series may be incomplete.
func UnlistedWarning(id string) error {
	return fmt.Errorf("device %s has more than %d sensors, and too many names or readings to search them all: "+
		"some may be missing, so add matchers or shorten the period or look-back", id, device.SeriesMax)
}

// sensorSearch finds the sensors that only the store knows, because their device has more than the shard tracks.
type sensorSearch struct {
	source scan.Source
	spent  time.Duration
}

// addUntracked adds the matching sensors with readings in a period to the matcher's device. It begins with the latest readings.
func (s *sensorSearch) addUntracked(ctx context.Context, m *matcher, from, to int64) (complete bool, _ error) {
	began := time.Now()
	defer func() { s.spent += time.Since(began) }()
	limited, cancel := context.WithTimeout(ctx, searchTimeMax-s.spent)
	defer cancel()
	visit := collectSensors(limited, m)
	for width := searchWindowMin; from < to; width *= searchGrowth {
		request := &scan.Request{
			Devices: []string{m.device.ID}, Sensors: m.sensors(), From: from, To: to, Rollups: true,
			Buckets: func(int64) (int64, int64) { return math.MinInt64, math.MaxInt64 },
		}
		if end := min(to, began.UnixMicro()); width < searchWindowMax && end > from+width {
			request.From = end - width
		}
		if err := s.source.Scan(limited, request, visit); errors.Is(err, errSearchLimit) || limited.Err() != nil {
			return false, ctx.Err()
		} else if err != nil {
			return false, err
		}
		to = request.From
	}
	return true, nil
}

func collectSensors(ctx context.Context, m *matcher) func(*scan.Slice) error {
	d, bytes := m.device, 0
	known := make(map[string]bool, len(d.Sensors))
	for _, s := range d.Sensors {
		known[s.Name] = true
	}
	return func(slice *scan.Slice) error {
		for i := 0; i < len(slice.Series) && ctx.Err() == nil; i++ {
			name := slice.Series[i].Name
			if known[name] || !m.match(name) {
				continue
			}
			if bytes += len(name); len(known) >= searchNamesMax || bytes > searchBytesMax {
				return errSearchLimit
			}
			known[name] = true
			d.Sensors = append(d.Sensors, Sensor{Name: name})
		}
		return ctx.Err()
	}
}
