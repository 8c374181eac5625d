package apitest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"sync"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Hooks replace parts of the backend while they are not nil.
type Hooks struct {
	Publish  func(p *telemetry.Publish, done func(telemetry.Result)) bool // true: the hook reports the result
	Readings func(ctx context.Context, q store.Query) ([]store.Point, error)
	Ready    func() error
	Status   func() error
	Ledger   func() error
	Put      func() error
}

// Cluster holds everything in maps.
type Cluster struct {
	*server.Hub

	mu          sync.Mutex
	hooks       Hooks
	points      map[string][]store.Point // by device, sorted by Compare, unique
	quarantine  map[string]v1.Quarantined
	anomalies   map[string]telemetry.Anomaly
	counts      v1.LedgerCounts
	initiated   bool
	attributes  map[string]v1.DeviceAttributes
	maintenance map[string]int64
	target      float64
	endAfter    time.Duration
	ranges      map[string]v1.SensorRange
	puts        map[[16]byte]putAnswer
	next        int
}

// New makes an empty cluster.
func New() (*Cluster, error) {
	hub, err := server.NewHub()
	if err != nil {
		return nil, err
	}
	return &Cluster{
		Hub: hub, points: map[string][]store.Point{}, quarantine: map[string]v1.Quarantined{},
		anomalies: map[string]telemetry.Anomaly{}, attributes: map[string]v1.DeviceAttributes{}, puts: map[[16]byte]putAnswer{}, maintenance: map[string]int64{}, target: 1, ranges: map[string]v1.SensorRange{},
	}, nil
}

// Backend is the cluster as the server wants it.
func (c *Cluster) Backend() server.Backend {
	b := server.Backend{Ingest: ingest{c}, Cluster: c, Attributes: c, Quarantine: c, Events: c.Hub, Watch: c, Alerts: Alerts{c}, Corrections: c}
	SetReader(&b, c)
	return b
}

// Hook sets the hooks.
func (c *Cluster) Hook(h Hooks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hooks = h
}

func (c *Cluster) hook() Hooks {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hooks
}

// Insert adds points and returns how many were new.
func (c *Cluster) Insert(device string, points ...store.Point) (added int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range points {
		all := c.points[device]
		i, found := slices.BinarySearchFunc(all, p, func(a, b store.Point) int { return a.Compare(&b) })
		if !found {
			c.points[device] = slices.Insert(all, i, p)
			added++
		}
	}
	return added
}

// AddAnomaly keeps an anomaly and tells the streams.
func (c *Cluster) AddAnomaly(kind v1.EventKind, a telemetry.Anomaly) {
	c.mu.Lock()
	c.anomalies[a.ID] = a
	c.mu.Unlock()
	c.Hub.Publish(kind, a)
}

// ingest is apart from Cluster because Hub has a Publish of its own.
type ingest struct{ c *Cluster }

func (i ingest) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	if h := i.c.hook().Publish; h != nil && h(p, done) {
		return
	}
	r := i.c.apply(p.JSON(), p.Received)
	if p.Token && r.Applied+r.Duplicate+r.Quarantined > 0 {
		i.c.mu.Lock()
		r.Writes = []telemetry.Write{{Index: i.c.counts.Received}}
		i.c.mu.Unlock()
	}
	done(r)
}

// PublishUnannounced equals Publish, because the cluster has no subscribers.
func (i ingest) PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result)) {
	i.Publish(p, done)
}

// message is the part of a telemetry object that this backend understands.
type message struct {
	Device  string             `json:"device_id"`
	Time    string             `json:"timestamp"`
	Sensors map[string]float64 `json:"sensors"`
}

func (c *Cluster) apply(payload []byte, received int64) (r telemetry.Result) {
	if len(payload) > 0 && payload[0] == '[' {
		return c.applyArray(payload, received)
	}
	var m message
	reason := ""
	if err := json.Unmarshal(payload, &m); err != nil {
		reason = err.Error()
	} else if !telemetry.ValidDeviceID(m.Device) {
		reason = "no device_id"
	}
	at := v1.Time(received)
	if reason == "" && m.Time != "" {
		var err error
		if at, err = v1.ParseTime(m.Time); err != nil {
			reason = err.Error()
		}
	}
	if reason != "" {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.next++
		id := strconv.Itoa(c.next)
		c.quarantine[id] = v1.Quarantined{ID: id, Received: v1.Time(received), Reason: reason, Payload: slices.Clone(payload)}
		c.counts.Received++
		c.counts.Quarantined++
		return telemetry.Result{Quarantined: 1, Reason: reason}
	}
	points := make([]store.Point, 0, len(m.Sensors))
	for sensor, value := range m.Sensors {
		points = append(points, store.Point{Time: int64(at), Received: received, Sensor: sensor, Value: value})
	}
	return c.store(m.Device, points)
}

// applyArray takes what gateways publish, read as a node reads it.
func (c *Cluster) applyArray(payload []byte, received int64) (r telemetry.Result) {
	messages, err := telemetry.NewScanner().Parse("", payload, received, nil)
	if err != nil {
		return telemetry.Result{Refused: 1, Reason: err.Error()}
	}
	for _, m := range messages {
		if m.Reason != "" {
			r.Quarantined++
			r.Reason = m.Reason
			continue
		}
		var points []store.Point
		for _, v := range m.Readings {
			points = append(points, store.Point{Time: m.Time, Received: received, Sensor: v.Sensor, Value: v.Value.Float64()})
		}
		one := c.store(m.Device, points)
		r.Applied += one.Applied
		r.Duplicate += one.Duplicate
	}
	return r
}

func (c *Cluster) store(device string, points []store.Point) telemetry.Result {
	added := c.Insert(device, points...)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Received++
	if added == 0 && len(points) > 0 {
		c.counts.Duplicate++
		return telemetry.Result{Duplicate: 1}
	}
	c.counts.Applied++
	c.counts.Pending++
	return telemetry.Result{Applied: 1}
}

// ClusterID is "c1".
func (c *Cluster) ClusterID() string { return "c1" }

// Status describes one node and one shard.
func (c *Cluster) Status(context.Context) (v1.Status, error) {
	if h := c.hook().Status; h != nil {
		return v1.Status{}, h()
	}
	return v1.Status{
		ClusterID: "c1", Node: "n0", Version: "test", Store: "memory", ZoneSafe: false,
		Nodes: []v1.Node{{ID: "n0", Zone: "a", State: v1.NodeAlive, MQTT: "127.0.0.1:1883", HTTP: "127.0.0.1:8080"}},
		Shards: []v1.Shard{{
			ID: 0, Leader: "n0", Replicas: []v1.Replica{{Node: "n0", Zone: "a", Role: v1.RoleLeader}},
			Committed: 12, Applied: 11, Flushed: 10, BacklogBytes: 99,
		}},
	}, nil
}

// Ledger adds up.
func (c *Cluster) Ledger(context.Context) (v1.Ledger, error) {
	if h := c.hook().Ledger; h != nil {
		return v1.Ledger{}, h()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return v1.Ledger{Totals: c.counts, Shards: []v1.ShardLedger{{ID: 0, LedgerCounts: c.counts}}}, nil
}

// Ready is what the hook says.
func (c *Cluster) Ready(context.Context) error {
	if h := c.hook().Ready; h != nil {
		return h()
	}
	return nil
}

// Init succeeds once.
func (c *Cluster) Init(_ context.Context, req v1.InitRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if req.Shards == 0 {
		return fmt.Errorf("shards is 0: %w", v1.ErrInvalid)
	}
	if c.initiated {
		return fmt.Errorf("initialise cluster c1 again: %w", v1.ErrConflict)
	}
	c.initiated = true
	return nil
}

// SetReplicas takes 1 to 7.
func (c *Cluster) SetReplicas(_ context.Context, replicas int) error {
	if replicas < 1 || replicas > 7 {
		return fmt.Errorf("%d replicas: %w", replicas, v1.ErrInvalid)
	}
	return nil
}

// Drain knows n0 only.
func (c *Cluster) Drain(_ context.Context, node telemetry.NodeID) error {
	if node != "n0" {
		return fmt.Errorf("node %q: %w", node, v1.ErrNotFound)
	}
	return nil
}

// EndDrain knows n0 only.
func (c *Cluster) EndDrain(ctx context.Context, node telemetry.NodeID) error {
	return c.Drain(ctx, node)
}

// Evict knows n0 only, which is alive.
func (c *Cluster) Evict(_ context.Context, node telemetry.NodeID) error {
	if node != "n0" {
		return fmt.Errorf("node %q: %w", node, v1.ErrNotFound)
	}
	return fmt.Errorf("node n0 is alive: %w", v1.ErrConflict)
}

// Readings fulfils api.Reader.
func (c *Cluster) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	if h := c.hook().Readings; h != nil {
		return h(ctx, q)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all, ok := c.points[q.Device]
	if !ok {
		return nil, fmt.Errorf("device %q: %w", q.Device, v1.ErrNotFound)
	}
	var found []store.Point
	if all = slices.Clone(all); q.Desc {
		slices.Reverse(all)
	}
	for i := range all {
		if len(found) < q.Limit && q.Matches(&all[i]) {
			found = append(found, all[i])
		}
	}
	return found, nil
}

// Buckets fulfils api.Reader.
func (c *Cluster) Buckets(_ context.Context, q store.Aggregate) ([]store.Bucket, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := store.NewBucketer(q)
	for _, p := range c.points[q.Device] {
		if !b.Add(&p) {
			break
		}
	}
	return b.Buckets(), nil
}

// Await fulfils api.Reader: everything acknowledged is there.
func (c *Cluster) Await(_ context.Context, _ string, writes []telemetry.Write) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range writes {
		if w.Shard != 0 || w.Index > c.counts.Received {
			return fmt.Errorf("entry %d of shard %d: %w", w.Index, w.Shard, v1.ErrConflict)
		}
	}
	return nil
}

// Devices fulfils api.Reader.
func (c *Cluster) Devices(_ context.Context, q server.DeviceQuery) ([]v1.Device, error) {
	var where *filter.Expression
	if q.Where != "" {
		var err error
		if where, err = filter.Parse(q.Where, time.UnixMicro(q.Now)); err != nil {
			return nil, err
		}
	}
	search, err := filter.ParseSearch(q.Search)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := slices.Sorted(maps.Keys(c.points))
	if q.IDs != nil {
		q.After = ""
		ids = slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(q.IDs, id) })
	}
	i := sort.Search(len(ids), func(i int) bool { return ids[i] > q.After })
	var found []v1.Device
	for _, id := range ids[i:] {
		d := c.describe(id)
		if q.Latest {
			d.Latest, d.States = c.latest(id)
		}
		if len(found) < q.Limit && search.In(id)|search.In(d.Attributes["model"]) == search.All() && (where == nil || where.Matches(subject{&d})) {
			found = append(found, d)
		}
	}
	return found, nil
}

// SortedDevices fulfils api.Reader. The devices have no health fields, so every order is invalid.
func (c *Cluster) SortedDevices(_ context.Context, _ server.DeviceQuery, order string) ([]v1.Device, []string, error) {
	return nil, nil, fmt.Errorf("unknown order %q: %w", order, v1.ErrInvalid)
}

// subject is a device as expressions see it.
type subject struct{ d *v1.Device }

func (s subject) ID() string                          { return s.d.ID }
func (s subject) Seen() (first, last int64)           { return int64(s.d.FirstSeen), int64(s.d.LastSeen) }
func (s subject) Attribute(key string) (string, bool) { v, ok := s.d.Attributes[key]; return v, ok }
func (s subject) Worst() (float64, bool)              { return 0, false }

func (c *Cluster) describe(id string) v1.Device {
	d := v1.Device{ID: id, Attributes: map[string]string{"model": "m1"}}
	for _, p := range c.points[id] {
		if d.FirstSeen == 0 || v1.Time(p.Received) < d.FirstSeen {
			d.FirstSeen = v1.Time(p.Received)
		}
		d.LastSeen = max(d.LastSeen, v1.Time(p.Received))
	}
	return d
}

func (c *Cluster) latest(id string) (numbers, states []v1.Reading) {
	latest := map[string]v1.Reading{}
	for _, p := range c.points[id] { // ascending, so that the last one wins
		if r := server.ReadingOf(&p); r.Status == telemetry.StatusGood {
			latest[r.Sensor] = r
		}
	}
	for _, sensor := range slices.Sorted(maps.Keys(latest)) {
		if r := latest[sensor]; r.Text != nil {
			states = append(states, r)
		} else {
			numbers = append(numbers, r)
		}
	}
	return numbers, states
}

// Device fulfils api.Reader.
func (c *Cluster) Device(_ context.Context, id string) (v1.Device, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.points[id]; !ok {
		return v1.Device{}, fmt.Errorf("device %q: %w", id, v1.ErrNotFound)
	}
	d := c.describe(id)
	d.Latest, d.States = c.latest(id)
	for _, a := range c.anomalies {
		if a.Device == id && a.Closed == 0 {
			d.Anomalies = append(d.Anomalies, server.AnomalyOf(&a))
		}
	}
	return d, nil
}

// Quarantined fulfils api.Quarantine.
func (c *Cluster) Quarantined(_ context.Context, q server.QuarantineQuery) ([]v1.Quarantined, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return newest(c.quarantine, q.Limit, q.Matches, func(m *v1.Quarantined) server.Position {
		return server.Position{Time: int64(m.Received), ID: m.ID}
	}), nil
}

func newest[T any](all map[string]T, limit int, matches func(*T) bool, at func(*T) server.Position) []T {
	var found []T
	for _, v := range all {
		if matches(&v) {
			found = append(found, v)
		}
	}
	slices.SortFunc(found, func(a, b T) int {
		p, q := at(&a), at(&b)
		return cmp.Or(cmp.Compare(q.Time, p.Time), cmp.Compare(q.ID, p.ID))
	})
	return found[:min(limit, len(found))]
}

// ReplayQuarantine fulfils api.Quarantine.
func (c *Cluster) ReplayQuarantine(_ context.Context, id string, payload []byte) (telemetry.Result, error) {
	c.mu.Lock()
	m, ok := c.quarantine[id]
	c.mu.Unlock()
	if !ok {
		return telemetry.Result{}, fmt.Errorf("quarantined message %q: %w", id, v1.ErrNotFound)
	}
	if payload == nil {
		payload = m.Payload
	}
	r := c.apply(payload, int64(m.Received))
	if r.Quarantined == 0 {
		return r, c.DropQuarantine(context.Background(), id)
	}
	c.mu.Lock() // apply quarantined it anew, the old one stays in its place
	delete(c.quarantine, strconv.Itoa(c.next))
	c.mu.Unlock()
	return r, nil
}

// ReplayQuarantined fulfils api.Quarantine.
func (c *Cluster) ReplayQuarantined(ctx context.Context, q server.QuarantineQuery) (result v1.QuarantineReplay, next *server.Position, err error) {
	after, limit := q.After, q.Limit
	q.After = nil
	q.Limit = math.MaxInt
	found, err := c.Quarantined(ctx, q)
	for _, m := range slices.Backward(found) {
		at := server.Position{Time: int64(m.Received), ID: m.ID}
		if after != nil && !at.Before(*after) {
			continue
		}
		limit--
		if limit < 0 {
			return result, after, nil
		}
		outcome, err := c.ReplayQuarantine(ctx, m.ID, nil)
		if err != nil {
			return result, nil, err
		}
		if outcome.Quarantined == 0 {
			result.Replayed++
		} else {
			result.Kept++
		}
		after = &at
	}
	return result, nil, err
}

// DropQuarantine fulfils api.Quarantine.
func (c *Cluster) DropQuarantine(_ context.Context, id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.quarantine[id]; !ok {
		return fmt.Errorf("quarantined message %q: %w", id, v1.ErrNotFound)
	}
	delete(c.quarantine, id)
	return nil
}

// Everything is a backend with all parts, so that all routes are there. Those that this package does not have panic.
func (c *Cluster) Everything() server.Backend {
	type ( // an embedded field must not have the name of a method
		authority = server.Authority
		boards    = server.Dashboards
		clients   = server.Clients
		retained  = server.Retained
		mappings  = server.Mappings
		tokens    = server.Tokens
		devices   = server.Credentials
		logins    = server.Logins
		policies  = server.Policies
		entry     = server.Entry
		tags      = server.DeviceTags
	)
	b := c.Backend()
	b.Security = struct{ server.Security }{}
	b.Sites = struct{ server.Sites }{}
	b.Holds = struct{ server.Holds }{}
	b.Cleanup = struct{ server.Cleanup }{}
	b.Configuration = struct{ server.Configuration }{}
	b.Fleet = struct{ server.Fleet }{}
	b.Database, b.Losses, b.Clients, b.Retained = struct{ server.Database }{}, struct{ server.Losses }{}, struct{ clients }{}, struct{ retained }{}
	b.Policies = struct{ policies }{}
	b.Credentials = struct{ devices }{}
	b.Logins = struct{ logins }{}
	b.Mappings = struct{ mappings }{}
	b.Logs = struct{ server.Logs }{}
	b.Tokens = struct{ tokens }{}
	b.Retention = struct{ server.Retention }{}
	b.DeviceTags = struct{ tags }{}
	b.Migration = struct{ server.Migration }{}
	b.Live, b.Findings = struct{ server.Meter }{}, struct{ server.Findings }{}
	b.Scaling = struct{ server.Scaling }{}
	b.Dashboards = struct{ boards }{}
	b.Connectors = struct{ server.Connectors }{}
	b.Settings = struct{ server.Settings }{}
	b.Peers = struct{ server.Peers }{}
	b.Models = struct{ server.Models }{}
	b.Resizer = struct{ server.Resizer }{}
	b.Jobs = struct{ server.Jobs }{}
	b.Feed = struct{ server.Feed }{}
	b.Upgrades = struct{ server.Upgrades }{}
	b.Commands = struct{ server.Commands }{}
	b.Shadows = struct{ server.Shadows }{}
	b.Backups = struct{ server.Backups }{}
	b.Messages = struct{ server.Messages }{}
	b.Listeners = func() v1.Listeners { return v1.Listeners{HTTP: &v1.Listener{Host: "127.0.0.1", Port: 8080}} }
	b.Traces = struct{ server.Traces }{}
	b.Diagnoses = struct{ server.Diagnoses }{}
	b.Notifications = struct{ server.Notifications }{}
	b.Firmware, b.Rollouts, b.HawkBit = struct{ server.Firmware }{}, struct{ server.Rollouts }{}, struct{ server.HawkBit }{}
	b.Authority, b.AuditLog = struct{ authority }{}, struct{ server.AuditLog }{}
	b.Provisioning, b.Entry, b.Topics = struct{ server.Provisioning }{}, struct{ entry }{}, struct{ server.Topics }{}
	return b
}

// State implements filter.Device.
func (s subject) State() string { return "active" }

// Measure implements filter.Device.
func (s subject) Measure(filter.Measure, int64) (float64, bool) { return 0, false }
