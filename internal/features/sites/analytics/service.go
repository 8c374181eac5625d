package analytics

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// The revisions of the shards are read once per interval, which grows with the node's sites because a change makes each scan the shard.
	revisionInterval, revisionIntervalPerSite = time.Second, 50 * time.Millisecond
	// idleMax is how long the cache of a disconnected site is kept.
	idleMax = 10 * time.Minute
)

// Shards is implemented by *route.Router.
type Shards interface {
	QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error)
	// CallDevice proposes a request in the shard of a device.
	CallDevice(ctx context.Context, id string, request []byte) error
}

// Deps connect a Service to its node. The functions do not block, except for Sync.
type Deps struct {
	Shards Shards
	Models *models.Exporter
	// Documents returns the settings of a kind, and a number that changes with them.
	Documents func(kind string) (texts map[string]string, version uint64)
	// Sync returns when the node has all settings that were acknowledged before.
	Sync func(context.Context) error
	// Owns reports whether a site exists and may speak for a device. In doubt, it returns true.
	Owns func(site, device string) bool
	// Sweeps reports whether this node is the one that closes abandoned alerts.
	Sweeps func() bool
}

// Service is safe for concurrent use.
type Service struct {
	logger *slog.Logger
	deps   Deps

	mu        sync.Mutex
	sites     map[string]*site
	revisions func() (map[telemetry.ShardID][]byte, error) // runs the latest query once
	asked     time.Time
}

// site is the cached Analytics of a site, with its inputs. Only used changes once it is cached.
type site struct {
	analytics edgeproto.Analytics
	versions  [5]uint64
	query     []byte
	revisions map[telemetry.ShardID][]byte
	responses map[telemetry.ShardID][]byte
	used      time.Time
}

// New returns a Service.
func New(logger *slog.Logger, deps Deps) *Service {
	return &Service{logger: logger, deps: deps, sites: map[string]*site{}}
}

// Analytics returns the settings for a site's agent, which the caller must not modify. While nothing changes, all calls share
// one small query per second.
func (s *Service) Analytics(ctx context.Context, id string, devices edgeproto.Devices) (edgeproto.Analytics, error) {
	old, ask := s.lookup(ctx, id)
	revisions, err := ask()
	if err != nil {
		return edgeproto.Analytics{}, fmt.Errorf("read the revisions of the shards: %w", err)
	}
	next := &site{revisions: revisions, used: time.Now(), analytics: edgeproto.Analytics{Scope: append(slices.Clone(devices), id)}}
	for i, kind := range [...]string{detection.Kind, health.Settings, models.Kind, sensor.Kind, meta.Mappings} {
		_, next.versions[i] = s.deps.Documents(kind)
	}
	if next.versions == old.versions && slices.Equal(next.analytics.Scope, old.analytics.Scope) && maps.EqualFunc(revisions, old.revisions, bytes.Equal) {
		return old.analytics, nil
	}
	if err := s.build(ctx, next, old); err != nil {
		return edgeproto.Analytics{}, fmt.Errorf("gather the analytics of site %s: %w", id, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sites[id] = next
	return next.analytics, nil
}

func (s *Service) lookup(ctx context.Context, id string) (*site, func() (map[telemetry.ShardID][]byte, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.asked) >= max(revisionInterval, time.Duration(len(s.sites))*revisionIntervalPerSite) {
		s.asked, s.revisions = time.Now(), slowlock.OnceValues(func() (map[telemetry.ShardID][]byte, error) {
			return s.deps.Shards.QueryAll(ctx, machine.Devices, machine.SiteRevisionQuery())
		})
		maps.DeleteFunc(s.sites, func(_ string, t *site) bool { return time.Since(t.used) > idleMax })
	}
	t := s.sites[id]
	if t == nil {
		t = &site{}
	}
	t.used = time.Now()
	return t, s.revisions
}

func (s *Service) texts(kind string) map[string]string {
	texts, _ := s.deps.Documents(kind)
	return texts
}

func (s *Service) build(ctx context.Context, t, old *site) error {
	if old.query == nil { // a node that lags must not take a rule away from the agent
		if err := s.deps.Sync(ctx); err != nil {
			return err
		}
	}
	settings, err := detection.Parse(s.texts(detection.Kind)[detection.Document])
	if err != nil {
		return err
	}
	a := &t.analytics
	a.AlarmsPerDeviceMonth, a.Ranges, a.Rules = settings.AlarmsPerDeviceMonth, map[string][2]float64{}, map[string]string{}
	a.MinChanges = settings.MinChanges
	for sensor, r := range settings.Ranges {
		a.Ranges[sensor] = [2]float64{r.Min, r.Max}
	}
	attributes, shadow := addRules(a, s.texts(health.Settings))
	if declared := sensor.WithDefaults(s.texts(sensor.Kind), s.texts(meta.Mappings)); len(declared) > 0 {
		a.Sensors = declared
		attributes = append(attributes, sensor.Attributes(declared)...)
	}
	t.query = (&machine.SiteQuery{Devices: a.Scope, Attributes: append(attributes, telemetry.FleetGroup), Shadow: shadow}).Encode()
	if err := s.scan(ctx, t, old); err != nil {
		return err
	}
	groups := trimDevices(a.Devices, slices.Contains(attributes, telemetry.FleetGroup))
	a.Models, err = s.deps.Models.Export(ctx, s.texts(models.Kind), a.Scope, groups)
	return err
}

// addRules adds the rules that an agent can evaluate, and returns the attributes and shadow values that they use.
func addRules(a *edgeproto.Analytics, texts map[string]string) (attributes, shadow []string) {
	for name, text := range texts {
		r, err := rules.Parse(name, text)
		switch {
		case err != nil || r.Polled():
			continue
		case r.Portable():
			a.Rules[name] = text
		case a.ExtendedRules == nil:
			a.ExtendedRules = map[string]string{name: text}
		default:
			a.ExtendedRules[name] = text
		}
		attributes, shadow = append(attributes, r.Attributes()...), append(shadow, r.ShadowKeys()...)
	}
	slices.Sort(attributes)
	slices.Sort(shadow)
	return slices.Compact(attributes), slices.Compact(shadow)
}

// scan sets the devices of a site. It asks only the shards that have changed.
func (s *Service) scan(ctx context.Context, t, old *site) error {
	t.responses, t.analytics.Devices = map[telemetry.ShardID][]byte{}, map[string]edgeproto.DeviceSettings{}
	var changed []telemetry.ShardID
	for shard, revision := range t.revisions {
		if t.responses[shard] = old.responses[shard]; !bytes.Equal(t.query, old.query) || !bytes.Equal(revision, old.revisions[shard]) {
			changed = append(changed, shard)
		}
	}
	if len(changed) > 0 {
		responses, err := s.deps.Shards.QueryAll(ctx, machine.Devices, t.query, changed...)
		if err != nil {
			return err
		}
		maps.Copy(t.responses, responses)
	}
	for shard, response := range t.responses {
		if err := json.Unmarshal(response, &t.analytics.Devices); err != nil {
			return fmt.Errorf("decode the devices of shard %d: %w", shard, err)
		}
	}
	return nil
}

// trimDevices removes the settings that an agent does not need, and returns the groups of all devices.
func trimDevices(devices map[string]edgeproto.DeviceSettings, keepGroups bool) map[string]string {
	groups := map[string]string{}
	for id, d := range devices {
		if groups[id] = d.Attributes[telemetry.FleetGroup]; !keepGroups {
			delete(d.Attributes, telemetry.FleetGroup)
		}
		if devices[id] = d; len(d.Attributes)+len(d.Shadow)+len(d.Normal) == 0 && d.MaintenanceUntil == 0 && !d.Muted {
			delete(devices, id)
		}
	}
	return groups
}
