package million

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/fleetfile"
)

// loadTest is one generator's run against an existing cluster.
type loadTest struct {
	cfg     LoadConfig
	seed    uint64
	spec    *fleetfile.Fleet
	owner   owner
	cluster *clusterAPI
	logins  *logins
	groups  []*group
	result  *LoadResult
	abort   context.CancelCauseFunc

	subscribed, delivered atomic.Int64
	lastFailure           atomic.Pointer[string]
}

// policyDelay lets every node apply a new policy. Followers learn of a commit within two seconds.
const policyDelay = 2 * time.Second

// RunLoad registers a part of a fleet, generates its load and verifies every reading. It leaves the devices for RemoveLoad.
func RunLoad(ctx context.Context, cfg LoadConfig, target Target, seed uint64) (*LoadResult, error) {
	t, err := newLoadTest(cfg, target, seed)
	if err != nil {
		return nil, err
	}
	ctx, t.abort = context.WithCancelCause(ctx)
	defer t.abort(nil)
	if cfg.MQTTOnly {
		return t.result, t.generate(ctx)
	}
	if err := t.prepare(ctx); err != nil {
		return nil, err
	}
	if err := t.generate(ctx); err != nil {
		return nil, err
	}
	t.result.Rows = &RowCounts{}
	for _, g := range t.groups {
		if err := g.verify(ctx, t.result.Rows); err != nil {
			t.result.Errors = append(t.result.Errors, err.Error()) // the measurements are still worth a report
			t.result.Rows.Incomplete = true
			break
		}
	}
	return t.result, nil
}

func newLoadTest(cfg LoadConfig, target Target, seed uint64) (*loadTest, error) {
	spec, err := fleetfile.Read(cfg.File)
	if err != nil {
		return nil, err
	}
	if err := cfg.validate(spec, target); err != nil {
		return nil, err
	}
	cfg.Duration = cmp.Or(cfg.Duration, defaultDuration(spec))
	t := &loadTest{cfg: cfg, seed: seed, spec: spec, owner: owner(spec.Name), cluster: &clusterAPI{Target: target, patience: cfg.Patience}}
	t.result = &LoadResult{Fleet: spec, Generators: cfg.Generators, Indexes: []int{cfg.Index}, Duration: cfg.Duration, LateMax: cfg.LateMax}
	for i := range spec.Groups {
		t.groups = append(t.groups, newGroup(t, &spec.Groups[i]))
	}
	t.logins, err = newLogins(spec, cfg.Timeout, target.TLS)
	return t, err
}

// prepare changes nothing in a cluster that it refuses.
func (t *loadTest) prepare(ctx context.Context) error {
	err := t.cluster.do(ctx, "look for other devices", func(ctx context.Context, api *client.Client) error {
		return t.owner.checkCluster(ctx, api, t.cfg.Confirm)
	})
	if err != nil {
		return err
	}
	err = t.cluster.do(ctx, "set policy "+t.owner.policyName(), func(ctx context.Context, api *client.Client) error {
		return api.PutPolicy(ctx, t.owner.policyName(), t.owner.policy())
	})
	if err != nil {
		return err
	}
	applied := time.Now().Add(policyDelay)
	clients := t.subscriberIDs()
	for _, g := range t.groups {
		for i := range g.clients {
			clients = append(clients, g.scheduleOf(i).client)
		}
	}
	if err := t.logins.register(ctx, t.cluster, clients); err != nil {
		return err
	}
	return sleep(ctx, time.Until(applied))
}

// noteFailure keeps the cause of a failed attempt for the progress lines, and ends the run if no retry can help.
func (t *loadTest) noteFailure(id string, err error) {
	text := fmt.Sprintf("%s: %v", id, err)
	t.lastFailure.Store(&text)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		t.abort(fmt.Errorf("%w: check --broker and --mqtt-ca", err))
	case errors.Is(err, syscall.EMFILE):
		t.abort(fmt.Errorf("%w: raise ulimit -n, lower --sockets or use more generators", err))
	}
}

func (t *loadTest) failureNote() string {
	if text := t.lastFailure.Load(); text != nil {
		return "; last failure: " + *text
	}
	return ""
}

// generate returns when every client has ended.
func (t *loadTest) generate(ctx context.Context) error {
	var clients, background sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	end := func() {
		stop()
		clients.Wait()
		background.Wait()
	}
	defer end()
	for i, id := range t.subscriberIDs() {
		background.Go(func() { t.subscribe(running, id, t.cfg.Index+i) })
	}
	for _, g := range t.groups {
		g.connect(running, &clients, t.abort)
	}
	if err := t.awaitConnections(ctx); err != nil {
		return err
	}
	if t.cfg.Index == 0 && !t.cfg.MQTTOnly {
		background.Go(func() { t.result.Nodes = watchNodes(running, t.cluster.APIs) })
	}
	t.result.Began = time.Now()
	for _, g := range t.groups {
		g.begin()
	}
	for _, g := range t.groups {
		for i := 0; g.sleepers != nil && i < min(t.cfg.Sockets, g.clients); i++ {
			clients.Go(func() { g.sleepers.work(running) })
		}
	}
	if err := t.follow(ctx); err != nil {
		t.result.Errors = append(t.result.Errors, err.Error())
	}
	t.result.Ended = time.Now()
	end()
	t.result.Delivered = t.delivered.Load()
	for _, g := range t.groups {
		t.result.Groups = append(t.result.Groups, g.outcome())
	}
	return context.Cause(ctx)
}

func (t *loadTest) awaitConnections(ctx context.Context) error {
	fewest := math.MaxInt
	for advanced := time.Now(); time.Since(advanced) < t.cfg.Patience; {
		missing := len(t.subscriberIDs()) - int(t.subscribed.Load())
		for _, g := range t.groups {
			missing += len(g.senders) - g.connected()
		}
		if missing == 0 {
			return nil
		}
		if missing < fewest {
			fewest = missing
			advanced = time.Now()
		}
		t.cluster.progress("connecting: %d clients remain%s", missing, t.failureNote())
		if err := sleep(ctx, backoffMin); err != nil {
			return err
		}
	}
	return fmt.Errorf("%d clients cannot connect%s", fewest, t.failureNote())
}

// follow samples every second until all messages that were due are acknowledged. Connected devices publish until then,
// so their latency covers a backlog of sleeping ones.
func (t *loadTest) follow(ctx context.Context) error {
	meters := make([]groupMeter, len(t.groups))
	for {
		if err := sleep(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second))); err != nil {
			return err
		}
		second := LoadSecond{Time: time.Now().Unix()}
		elapsed := time.Since(t.groups[len(t.groups)-1].start)
		var acked, owed, senders int64
		for i, g := range t.groups {
			m := &meters[i]
			m.sample(g, min(elapsed, t.cfg.Duration), &second)
			if time.Since(m.advanced) > t.cfg.Patience {
				return fmt.Errorf("group %d has made no progress for %v%s", i+1, t.cfg.Patience, t.failureNote())
			}
			acked += m.acked
			owed += m.owed
			senders += g.running.Load()
		}
		t.result.Series = append(t.result.Series, second)
		note := ""
		if second.Failures > 0 {
			note = fmt.Sprintf(", %d failed attempts/s%s", second.Failures, t.failureNote())
		}
		t.cluster.progress("running: %v of %v, %d messages acknowledged (%d/s), %d waiting%s",
			elapsed.Round(time.Second), t.cfg.Duration, acked, second.Messages, owed, note)
		if elapsed < t.cfg.Duration || owed > 0 {
			continue
		}
		if senders == 0 {
			return nil
		}
		for _, g := range t.groups {
			g.drain()
		}
	}
}

// groupMeter turns the counters of a group into samples.
type groupMeter struct {
	acked, owed, failures int64
	advanced              time.Time // when the group last made progress or had nothing to do
}

func (m *groupMeter) sample(g *group, at time.Duration, into *LoadSecond) {
	acked, owed := g.backlog(at)
	failures := g.failures.Load() + g.disconnects.Load()
	into.Messages += acked - m.acked
	into.Failures += failures - m.failures
	if g.sleepers != nil {
		into.WakeUps += acked - m.acked
	} else {
		into.ConnectedP99 = max(into.ConnectedP99, g.latency.take(g.latency.second).P99)
	}
	// After the duration, the messages of healthy clients must not hide one that is stuck.
	progressed := acked > m.acked && at < g.test.cfg.Duration || owed < m.owed
	if progressed || owed == 0 && !g.draining.Load() || m.advanced.IsZero() {
		m.advanced = time.Now()
	}
	m.acked = acked
	m.owed = owed
	m.failures = failures
}
