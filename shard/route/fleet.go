package route

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// fleetMax devices are asked for at once.
const fleetMax = 5000

// Fleet tells the attributes that operators have set of devices whose revision is another than the known one. Devices of shards
// that do not answer are missing, and the error says so. The answer may be as old as that of Peek.
func (r *Router) Fleet(ctx context.Context, known map[string]uint64) (map[string]attributes.Fleet, error) {
	parts := map[telemetry.ShardID][]map[string]uint64{}
	for id, revision := range known {
		home, err := r.shardOf(id)
		if err != nil {
			return nil, err
		}
		of := parts[home]
		if len(of) == 0 || len(of[len(of)-1]) == fleetMax {
			of = append(of, map[string]uint64{})
			parts[home] = of
		}
		of[len(of)-1][id] = revision
	}
	var (
		mu   sync.Mutex
		all  sync.WaitGroup
		errs []error
		out  = map[string]attributes.Fleet{}
	)
	for home, of := range parts {
		all.Go(func() {
			for _, part := range of {
				b, err := r.Peek(ctx, home, attributes.Kind, attributes.FleetRequest(part))
				mu.Lock()
				if err == nil {
					err = attributes.ReadFleet(b, out)
				}
				if err != nil {
					errs = append(errs, fmt.Errorf("shard %d: %w", home, err))
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return out, errors.Join(errs...)
}
