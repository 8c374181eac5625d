package diagnosis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	quarantining "github.com/sluice-iot/sluice/internal/features/quarantine"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Service explains why devices have no readings.
type Service struct {
	*coordinator.Coordinator
	Broker   *clients.Service
	Fleet    *fleet.Service
	Tracing  *tracing.Service
	Mapper   *mapping.Mapper
	Sensors  *sensor.Registry
	counting singleflight.Group
	summary  atomic.Pointer[cachedSummary]
}

// Serve answers the requests of other nodes.
func (d *Service) Serve() {
	d.serveSamples()
}

// runChecks runs functions concurrently, and returns a warning for each that fails.
func runChecks(checks map[string]func() error) (warnings []string) {
	var mu sync.Mutex
	var running sync.WaitGroup
	for subject, check := range checks {
		running.Go(func() {
			if err := check(); err != nil {
				mu.Lock()
				defer mu.Unlock()
				warnings = append(warnings, subject+" could not be checked: "+obs.OneLine(err.Error()))
			}
		})
	}
	running.Wait()
	slices.Sort(warnings)
	return warnings
}

// Diagnose explains why data of a device is missing.
func (d *Service) Diagnose(ctx context.Context, id string) (v1.Diagnosis, error) {
	if _, err := d.ShardCount(); err != nil {
		return v1.Diagnosis{}, err
	}
	limited, cancel := context.WithTimeout(ctx, tracing.NodeTimeout)
	defer cancel()
	facts := Facts{ID: id, Now: clock.Now()}
	var sampled []nodeSamples
	warnings := runChecks(map[string]func() error{
		"the device": func() error { return d.readDevice(limited, &facts) },
		"the session": func() error {
			found, err := d.Broker.FindClients(limited, &session.Selection{IDs: []string{id}, Whole: true})
			if len(found) > 0 {
				facts.Client = &found[0]
			}
			return err
		},
		"the trace": func() (err error) {
			facts.Trace, err = d.Tracing.Trace(ctx, tracing.TraceQuery{Device: id, To: math.MaxInt64, Limit: 1})
			return err
		},
		"the quarantine": func() error {
			found, err := d.countQuarantined(limited, quarantine.SummaryQuery{ID: id, Limit: 1})
			facts.Reported = found.Examples
			return err
		},
		"the samples": func() (err error) {
			sampled, err = d.askSamples(limited, id)
			return err
		},
	})
	facts.Reported = append(facts.Reported, currentReasons(sampled, facts.LastSeen() != 0)...)
	facts.Incomplete = len(warnings) > 0
	out := v1.Diagnosis{ID: id, Reasons: facts.Reasons(), Warnings: append(warnings, facts.Trace.Warnings...)}
	if seen := facts.LastSeen(); seen != 0 {
		out.LastSeen = &seen
	}
	return out, ctx.Err()
}

func (d *Service) readDevice(ctx context.Context, facts *Facts) error {
	id := telemetry.DeviceIDOf(facts.ID)
	if telemetry.ValidDeviceID(facts.ID) {
		id = facts.ID
	}
	found, err := d.Shards.Devices(ctx, machine.DeviceQuery{IDs: []string{id}, Limit: 1, Tell: machine.TellAll, Registered: true, Now: facts.Now.UnixMicro()})
	if len(found) == 0 {
		return err
	}
	return d.describeFacts(ctx, facts, &found[0])
}

// describeFacts adds a device and the declared intervals of its sensors.
func (d *Service) describeFacts(ctx context.Context, facts *Facts, device *machine.Device) (err error) {
	facts.Device = new(fleet.DescribeDevice(device))
	facts.Holds = map[string]time.Duration{}
	selected := map[string]bool{}
	selects := func(selector string) (bool, error) {
		if result, known := selected[selector]; known {
			return result, nil
		}
		found, err := d.Shards.Devices(ctx, machine.DeviceQuery{IDs: []string{device.ID}, Limit: 1, Where: selector})
		selected[selector] = len(found) > 0
		return selected[selector], err
	}
	for _, r := range facts.Device.AllLatest() {
		declared, failure := d.Sensors.Of(r.Sensor, selects)
		err = errors.Join(err, failure)
		if hold := declared.MaxHold(); hold > 0 {
			facts.Holds[r.Sensor] = time.Duration(hold) * time.Microsecond
		}
	}
	return err
}

// queryShards returns the decoded responses of all shards to a query.
func queryShards[T any](ctx context.Context, b *Service, kind device.Kind, query any) (map[telemetry.ShardID]T, error) {
	if _, err := b.ShardCount(); err != nil {
		return nil, err
	}
	request, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	parts, err := b.Shards.QueryAll(ctx, kind, request)
	out := map[telemetry.ShardID]T{}
	for id, part := range parts {
		var response T
		if err := json.Unmarshal(part, &response); err != nil {
			return nil, fmt.Errorf("decode the response of shard %d: %w", id, err)
		}
		out[id] = response
	}
	return out, err
}

func (d *Service) countQuarantined(ctx context.Context, q quarantine.SummaryQuery) (v1.CauseCount, error) {
	out := v1.CauseCount{Cause: v1.CausePayloadRefused, Title: "Messages in quarantine"}
	parts, err := queryShards[quarantine.Summary](ctx, d, quarantine.Kind, q)
	var latest []v1.Quarantined
	for home, part := range parts {
		out.Count += part.Count
		for i := range part.Latest {
			latest = append(latest, quarantining.DescribeQuarantined(home, &part.Latest[i]))
		}
	}
	slices.SortFunc(latest, func(a, b v1.Quarantined) int { return cmp.Compare(b.Received, a.Received) })
	for i := range min(len(latest), q.Limit) {
		out.Examples = append(out.Examples, Quarantined(&latest[i], d.Mapper.Route(latest[i].Topic).Mapped))
	}
	return out, err
}
