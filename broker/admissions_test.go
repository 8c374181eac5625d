package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/shard/device/session"
)

func TestConnectsInProgressAreBounded(t *testing.T) {
	t.Parallel()
	q, now := quietTurns(1e6)
	q.adapted = now
	var all []*turn
	for range admissionsFirst + 2 {
		w, _, _ := q.join(from("192.0.2.1"), now)
		all = append(all, w)
	}
	if q.beat(now); q.len() != 2 {
		t.Fatalf("%d wait, want 2", q.len())
	}
	q.finish(all[0], now)
	if q.beat(now); q.len() != 1 {
		t.Errorf("%d wait after one has finished, want 1", q.len())
	}
	if q.beat(now.Add(admissionExpiry)) {
		t.Error("clients of a shard without a leader keep the others out")
	}
}

func TestAdmissionsShrinkOnlyIfSlowAndShortOfCPU(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		took time.Duration
		busy bool
		want int
	}{{2 * admissionTarget, true, admissionsMin}, {2 * admissionTarget, false, admissionsMax}, {admissionTarget / 2, true, admissionsMax}} {
		a := admissions{limit: admissionsFirst}
		now := time.Now()
		for range 100 {
			a.reached = true
			a.end(a.begin(now), now.Add(c.took))
			a.adapt(c.busy)
		}
		if a.limit != c.want {
			t.Errorf("%+v: limit %d", c, a.limit)
		}
	}
}

// countedCluster counts the operations that cost a commit.
type countedCluster struct {
	*pubsub.Hub
	connects, changes, waited atomic.Int64
}

func (c *countedCluster) wrap(hub Cluster) Cluster {
	c.Hub = hub.(*pubsub.Hub)
	return c
}

func (c *countedCluster) Connect(ctx context.Context, op session.Connect, late func(session.Connected, error)) (session.Connected, error) {
	c.connects.Add(1)
	c.waited.Store(op.Waited)
	return c.Hub.Connect(ctx, op, late)
}

func (c *countedCluster) Change(ctx context.Context, ref session.Ref, add []session.Subscription, remove []string) error {
	c.changes.Add(1)
	return c.Hub.Change(ctx, ref, add, remove)
}

func TestAClientThatLeftTheQueueIsDroppedUnlessItHasPublished(t *testing.T) {
	t.Parallel()
	var cluster countedCluster
	ingest := newMemory()
	b := startWith(t, Config{Limits: Limits{ConnectWait: time.Minute}}, ingest, cluster.wrap)
	setLimit := func(n int) {
		b.turns.mu.Lock()
		defer b.turns.mu.Unlock()
		b.turns.admissions.limit = n
	}
	setLimit(0)
	impatient := dialRaw(t, b)
	impatient.send(connectPacket(4, "impatient", connectOptions{}))
	hasty := dialRaw(t, b)
	hasty.send(connectPacket(4, "hasty", connectOptions{}))
	eventually(t, "both wait", func() bool { return b.turns.len() == 2 })
	queued := time.Now()
	hasty.publish(pub{topic: "devices/hasty/telemetry", payload: `{"sensors":{"v":1}}`})
	impatient.Close()
	hasty.Close()
	waited := time.Since(queued).Microseconds()
	setLimit(admissionsFirst)
	ingest.next(t).apply()
	eventually(t, "both have ended", func() bool { return b.sockets.Load() == 0 })
	if n := cluster.connects.Load(); n != 1 {
		t.Errorf("%d sessions were requested, want 1", n)
	}
	if got := cluster.waited.Load(); got < waited {
		t.Errorf("the shard was told of a wait of %d us, want at least %d: the CONNECT could take over a later one", got, waited)
	}
}

func TestOnlyAChangedSubscriptionCostsACommit(t *testing.T) {
	t.Parallel()
	var cluster countedCluster
	b := startWith(t, Config{}, newMemory(), cluster.wrap)
	for i, step := range []struct {
		qos     byte
		commits int64
	}{{1, 1}, {1, 1}, {2, 2}, {2, 2}} {
		c, _ := dial(t, b, 4, "lamp", connectOptions{keep: true})
		c.subscribe("cmnd/lamp/#", step.qos)
		if got := cluster.changes.Load(); got != step.commits {
			t.Errorf("%d commits after connection %d, want %d", got, i, step.commits)
		}
	}
}
