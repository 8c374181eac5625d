package simcluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	simFaults  = 10 // of one seed
	simDevices = 5
	simChurn   = 15 * time.Minute
	simWindow  = 8
	clockWrong = 10 * time.Minute
)

// simSeeds are SIM_SEED alone, SIM_SEEDS so many from the first one on, or count.
func simSeeds(t *testing.T, first, count uint64) (out []uint64) {
	t.Helper()
	number := func(name string, otherwise uint64) uint64 {
		v, ok := os.LookupEnv(name)
		if !ok {
			return otherwise
		}
		n, err := strconv.ParseUint(v, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return n
	}
	if s := number("SIM_SEED", 0); s != 0 {
		return []uint64{s}
	}
	for i := range number("SIM_SEEDS", count) {
		out = append(out, first+i)
	}
	return out
}

func TestThreeNodesSurviveWhateverStrikes(t *testing.T) { simulateNodes(t, 3, 4, simSeeds(t, 1, 2)) }

func TestFiveNodesSurviveWhateverStrikes(t *testing.T) { simulateNodes(t, 5, 4, simSeeds(t, 101, 1)) }

func simulateNodes(t *testing.T, nodes int, shards uint32, seeds []uint64) {
	testenv.Extended(t)
	for _, seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			began := time.Now()
			Run(t, Config{Seed: seed, Nodes: nodes, Shards: shards}, simHour)
			t.Logf("SIM_SEED=%d took %v", seed, time.Since(began).Round(time.Millisecond))
		})
	}
}

// simLoad is every client of a run.
type simLoad struct {
	devices    []*simPublisher
	commanders []*simPublisher
	listeners  []*simSubscriber
	running    sync.WaitGroup
}

func startSimLoad(ctx, listen context.Context, w *Cluster) *simLoad {
	l := &simLoad{}
	for i := range simDevices {
		name := fmt.Sprintf("d%d", i)
		d := &simPublisher{
			w: w, client: name, topic: "devices/" + name + "/telemetry", window: simWindow, pause: 20 * time.Millisecond, acked: map[int]bool{},
			text: func(seq int) string {
				return fmt.Sprintf(`{"device_id":%q,"timestamp":%d,"sensors":{"x":%d}}`, name, simTime(seq), seq)
			},
		}
		c := &simPublisher{
			w: w, client: "commander-" + name, topic: "devices/" + name + "/commands", window: 1, pause: 150 * time.Millisecond, acked: map[int]bool{},
			text: func(seq int) string { return fmt.Sprintf("%d for %s", seq, name) },
		}
		s := &simSubscriber{w: w, client: "listener-" + name, filter: "devices/" + name + "/commands", ready: make(chan struct{}), seen: map[string]bool{}}
		l.devices, l.commanders, l.listeners = append(l.devices, d), append(l.commanders, c), append(l.listeners, s)
		rng := rand.New(rand.NewPCG(uint64(i), 19))
		l.running.Go(func() { d.run(ctx, i) })
		l.running.Go(func() {
			s.run(listen, i, func() time.Duration { return time.Second + time.Duration(rng.Int64N(int64(8*time.Second))) })
		})
		l.running.Go(func() {
			select {
			case <-s.ready:
				c.run(ctx, i+1)
			case <-ctx.Done():
			}
		})
	}
	return l
}

// simTime is the device time of a message.
func simTime(seq int) int64 { return epoch/1000 + int64(seq)*1000 }

// simHour lets faults strike one after the other or together, heals, and judges.
func simHour(t *testing.T, w *Cluster) {
	listen, stop := context.WithCancel(t.Context())
	defer stop()
	ctx, cancel := context.WithCancel(listen)
	defer cancel()
	l := startSimLoad(ctx, listen, w)
	defer func() { stop(); l.running.Wait() }()
	time.Sleep(10 * time.Second)
	for range simFaults {
		w.strike()
		time.Sleep(w.upTo(8 * time.Second))
	}
	w.Note("heal, for good")
	w.net.Heal()
	w.churns.Wait()
	w.live(l)
	cancel() // of what publishes; the listeners go on
	w.Eventually("every acknowledged command is delivered", healTimeout, func() error {
		var errs []error
		for i, s := range l.listeners {
			errs = append(errs, s.judge(l.commanders[i])...)
		}
		return errors.Join(errs...)
	})
	stop()
	l.running.Wait()
	w.settled()
	w.agree()
	readings, commands := 0, 0
	for i, d := range l.devices {
		readings, commands = readings+d.count(), commands+l.commanders[i].count()
		for _, err := range w.judge(d, i) {
			t.Error(err)
		}
	}
	t.Logf("%d messages and %d commands acknowledged in %v: %s", readings, commands, time.Duration(time.Now().UnixNano()-epoch), w.summary())
}

func (w *Cluster) summary() string {
	kinds := map[string]int{}
	for _, e := range w.events {
		if f := strings.Fields(e); len(f) > 1 {
			kinds[f[1]]++
		}
	}
	return fmt.Sprint(kinds)
}

func (w *Cluster) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

// strike draws a fault. Some end here, others last until heal or another fault.
func (w *Cluster) strike() {
	nodes, hosts := w.Nodes(), w.hosts()
	a := nodes[w.rng.IntN(len(nodes))]
	w.rng.Shuffle(len(hosts), func(i, k int) { hosts[i], hosts[k] = hosts[k], hosts[i] })
	switch w.rng.IntN(15) {
	case 0:
		w.Note("kill %s", a.id)
		w.away(false, nil, a)
	case 1:
		w.Note("power-loss of %s", a.id)
		w.away(true, w.chance(), a)
	case 2:
		w.Note("power-loss of all")
		w.away(true, w.chance(), nodes...)
	case 3:
		w.Note("kill of all")
		w.away(false, nil, nodes...)
	case 4:
		k := 1 + w.rng.IntN(len(hosts)-1)
		w.Note("split %v from %v", hosts[:k], hosts[k:])
		w.net.Split(hosts[:k], hosts[k:])
	case 5:
		w.Note("ring of %v", hosts) // everybody reaches two neighbours, nobody all
		for i := range hosts {
			for k := i + 2; k < len(hosts) && (i > 0 || k < len(hosts)-1 || len(hosts) == 3); k++ {
				w.net.Split(hosts[i:i+1], hosts[k:k+1])
			}
		}
	case 6:
		w.Note("one-way %s to %s", hosts[0], hosts[1])
		w.net.Block(hosts[0], hosts[1])
	case 7:
		w.Note("clog")
		w.net.Clog(hosts, w.rng, w.upTo)
	case 8:
		a.Pause()
		time.Sleep(w.upTo(8 * time.Second))
		w.net.Heal()
	case 9, 10:
		off := w.upTo(2*clockWrong) - clockWrong
		w.Note("clock of %s off by %v", a.id, off)
		a.clock.Set(off)
	case 11:
		w.churn()
	case 12:
		w.replace(a)
	case 13:
		w.rot(a, w.rng.Uint32N(w.cfg.Shards))
	default:
		w.Note("heal")
		w.net.Heal()
	}
}

func (w *Cluster) chance() *rand.Rand {
	if w.rng.IntN(2) == 0 {
		return nil
	}
	return w.rng
}

// away crashes nodes and starts them again after a while, one after the other.
func (w *Cluster) away(loss bool, rng *rand.Rand, nodes ...*Node) {
	for _, n := range nodes {
		n.crash(loss, false, rng)
	}
	time.Sleep(w.upTo(4 * time.Second))
	for _, n := range nodes {
		n.Start()
		time.Sleep(w.upTo(time.Second))
	}
}

// churn adds a node, or drains and evicts one, while load and faults go on.
func (w *Cluster) churn() {
	if !w.busy.CompareAndSwap(false, true) {
		return
	}
	nodes := w.Nodes()
	leavers := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { // the last of a zone has to stay
		return !slices.ContainsFunc(nodes, func(o *Node) bool { return o != n && o.zone == n.zone })
	})
	if len(leavers) == 0 {
		n := w.Add()
		w.Note("add %s", n.id)
		w.churns.Go(func() {
			defer w.busy.Store(false)
			w.placed(string(n.id)+" has its share", func(holds map[string]int) bool { return holds[string(n.id)] > 0 })
		})
		return
	}
	n := leavers[w.rng.IntN(len(leavers))]
	w.Note("drain %s", n.id)
	w.churns.Go(func() {
		defer w.busy.Store(false)
		w.leave(n)
	})
}

// leave takes a node out of the cluster in order, however long that takes.
func (w *Cluster) leave(n *Node) {
	others := func(f func(context.Context, *client.Client) error) func() error {
		return func() error {
			for _, o := range w.Nodes() {
				if o != n && o.Ask(f) == nil {
					return nil
				}
			}
			return errors.New("no other node does it")
		}
	}
	drain := others(func(ctx context.Context, cl *client.Client) error { return cl.Drain(ctx, n.id) })
	if !w.Eventually("drain "+string(n.id), simChurn, drain) {
		return
	}
	empty := func(holds map[string]int) bool {
		if holds[string(n.id)] > 0 {
			_ = drain() // it may have been started again since, which ends a drain
		}
		return holds[string(n.id)] == 0
	}
	if !w.placed(string(n.id)+" is empty", empty) {
		return
	}
	w.Note("evict %s", n.id)
	n.mu.Lock()
	n.gone = true
	n.halt(nil)
	n.mu.Unlock()
	w.Eventually("evict "+string(n.id), simChurn, others(func(ctx context.Context, cl *client.Client) error {
		err := cl.Evict(ctx, n.id)
		if errors.Is(err, v1.ErrNotFound) {
			return nil // an attempt without an answer has done it
		}
		return err
	}))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = slices.DeleteFunc(slices.Clone(w.nodes), func(o *Node) bool { return o == n })
}

// replace takes everything from a node's disk; it comes back as another
// incarnation and is built from its peers.
func (w *Cluster) replace(n *Node) {
	if !w.busy.CompareAndSwap(false, true) {
		return
	}
	if ok := w.whole(nil); ok != nil { // what was lost before is not yet back
		w.busy.Store(false)
		return
	}
	w.Note("replace %s", n.id)
	n.crash(true, true, nil)
	n.Start()
	w.churns.Go(func() {
		defer w.busy.Store(false)
		w.placed(string(n.id)+" is rebuilt", func(map[string]int) bool { return true })
	})
}

// rot spoils every snapshot that a node has of a shard, while it is down. Where the
// log does not reach behind them that replica is rebuilt, as its next incarnation.
func (w *Cluster) rot(n *Node, id uint32) {
	if !w.busy.CompareAndSwap(false, true) {
		return
	}
	if w.whole(nil) != nil { // what was lost before is not yet back
		w.busy.Store(false)
		return
	}
	n.crash(false, false, nil)
	rotten := rotState(w.t, filepath.Join(n.data(n.lives), "shards", fmt.Sprintf("%05d", id)))
	w.Note("rot of %d snapshots of shard %d on %s", rotten, id, n.id)
	time.Sleep(w.upTo(4 * time.Second))
	n.Start()
	w.churns.Go(func() {
		defer w.busy.Store(false)
		w.placed(fmt.Sprintf("shard %d on %s is rebuilt", id, n.id), func(map[string]int) bool { return true })
	})
}

// placed waits until every shard has three voters and nothing moves.
func (w *Cluster) placed(what string, ok func(holds map[string]int) bool) bool {
	return w.Eventually(what, simChurn, func() error { return w.whole(ok) })
}

// whole is nil when every shard has a leader and its voters, and ok holds.
func (w *Cluster) whole(ok func(holds map[string]int) bool) error {
	return w.AskAny(func(ctx context.Context, cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		holds := map[string]int{}
		for _, sh := range st.Shards {
			for _, r := range sh.Replicas {
				holds[string(r.Node)]++
			}
			if sh.Leader == "" || len(sh.Replicas) != 3 || slices.ContainsFunc(sh.Replicas, func(r v1.Replica) bool { return r.Role == v1.RoleNonvoter }) {
				return fmt.Errorf("shard %d: leader %q, replicas %v", sh.ID, sh.Leader, sh.Replicas)
			}
		}
		if len(st.Moves) > 0 || len(st.Shards) != int(w.cfg.Shards) || ok != nil && !ok(holds) {
			return fmt.Errorf("replicas %v, %d moves, alarms %q", holds, len(st.Moves), st.Alarms)
		}
		return nil
	})
}

// live is liveness: after the last fault every client is acknowledged again.
func (w *Cluster) live(l *simLoad) {
	for _, p := range slices.Concat(l.devices, l.commanders) {
		before := p.count()
		w.Eventually(p.client+" is acknowledged again", healTimeout, func() error {
			if got := p.count(); got < before+2*p.window {
				return fmt.Errorf("%d acknowledgements", got-before)
			}
			return nil
		})
	}
}

// settled waits until all rows are stored and the ledger adds up.
func (w *Cluster) settled() {
	w.Eventually("everything is flushed", healTimeout, func() error {
		return w.AskAny(func(ctx context.Context, cl *client.Client) error {
			l, err := cl.Ledger(ctx)
			if err != nil {
				return err
			}
			if t := l.Totals; t.Pending > 0 || t.Received != t.Refused+t.Quarantined+t.Duplicate+t.Applied || t.Applied != t.Flushed {
				return fmt.Errorf("ledger %+v", t)
			}
			return nil
		})
	})
}

// agree waits until all replicas of every shard have applied the same and compares
// the digests of their states.
func (w *Cluster) agree() {
	w.Eventually("all replicas are at one index", healTimeout, func() error {
		shards := map[telemetry.ShardID][]rpc.ReplicaStatus{}
		for _, n := range w.Nodes() {
			life := n.Parts()
			if !life.Serving {
				return fmt.Errorf("%s does not serve", n.id)
			}
			for id := range w.cfg.Shards {
				if s, ok := life.Host.Shard(telemetry.ShardID(id)); ok {
					shards[telemetry.ShardID(id)] = append(shards[telemetry.ShardID(id)], s.Status(true))
				}
			}
		}
		for id, list := range shards {
			for _, st := range list {
				if st.Applied != list[0].Applied {
					return fmt.Errorf("shard %d has applied %d and %d", id, list[0].Applied, st.Applied)
				}
			}
			for _, st := range list {
				if st.Digest != list[0].Digest {
					w.t.Errorf("shard %d at entry %d: digests %x and %x", id, st.Applied, st.Digest, list[0].Digest)
				}
			}
		}
		return nil
	})
}

// judge reads a device through a node and compares with its ledger.
func (w *Cluster) judge(d *simPublisher, at int) []error {
	nodes := w.Nodes()
	life := nodes[at%len(nodes)].Parts()
	if !life.Serving {
		return []error{fmt.Errorf("read %s: %s does not serve", d.client, nodes[at%len(nodes)].id)}
	}
	ctx, cancel := context.WithTimeout(context.Background(), healTimeout)
	defer cancel()
	var points []store.Point
	var err error
	for ; ctx.Err() == nil; simSleep(ctx, 200*time.Millisecond) {
		points, err = life.Router.Readings(ctx, store.Query{Device: d.client, From: math.MinInt64, To: math.MaxInt64, Limit: 1 << 30})
		if err == nil {
			break
		}
	}
	if err != nil {
		return []error{fmt.Errorf("read %s: %w", d.client, err)}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	seen := map[int]int{}
	for _, p := range points {
		seq := int(p.Time-simTime(0)) / 1000
		seen[seq]++
		if seq < 0 || seq >= d.sent || p.Value != float64(seq) {
			errs = append(errs, fmt.Errorf("%s: stored %v at %d, which was never sent", d.client, p.Value, p.Time))
		}
		if seen[seq] == 2 {
			errs = append(errs, fmt.Errorf("%s: message %d is stored twice", d.client, seq))
		}
	}
	for seq := range d.acked {
		if seen[seq] == 0 {
			errs = append(errs, fmt.Errorf("%s: message %d was acknowledged and is lost", d.client, seq))
		}
	}
	return errs
}

func (w *Cluster) hosts() (out []string) {
	for _, n := range w.Nodes() {
		out = append(out, n.host)
	}
	return out
}
