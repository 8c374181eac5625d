package partial

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/e2e/faults/disk"
	"github.com/sluice-iot/sluice/e2e/faults/zones"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	warmUp      = 15 * time.Second // nodes are not judged in their first ten seconds
	reactWithin = 30 * time.Second
	measureFor  = 20 * time.Second
)

// fault impairs the sick zone. It may keep running until ctx ends.
type fault struct {
	name   string
	disks  bool
	strike func(ctx context.Context, r *rig)
}

var faults = []fault{
	{name: "broken-link", strike: func(_ context.Context, r *rig) {
		r.eachLink("a", sickZone, r.net.Cut)
		r.eachLink(sickZone, "a", r.net.Cut)
	}},
	{name: "one-way-link", strike: func(_ context.Context, r *rig) { r.eachLink(sickZone, "a", r.net.Cut) }},
	{name: "narrow-link", strike: halveBandwidth},
	{name: "large-packets", strike: func(_ context.Context, r *rig) {
		// This light load fills no packet of 1,500 bytes. Pings and handshakes stay below the limit.
		r.eachSickLink(func(from, to int) { r.net.Limit(from, to, zones.Link{PacketBytesMax: 400}) })
	}},
	{name: "starved-cpu", strike: starve},
	{name: "slow-disk", disks: true, strike: func(_ context.Context, r *rig) {
		for _, d := range r.disks {
			d.Inject(disk.Fault{Op: disk.OpSync, Delay: 300 * time.Millisecond})
		}
	}},
	{name: "flapping", strike: func(ctx context.Context, r *rig) {
		for ctx.Err() == nil {
			r.eachSickLink(r.net.Cut)
			retry.Wait(ctx, 3*time.Second)
			r.eachSickLink(r.net.Join)
			retry.Wait(ctx, 7*time.Second)
		}
	}},
}

// halveBandwidth limits each link to half of its traffic during the warm-up.
func halveBandwidth(_ context.Context, r *rig) {
	r.eachSickLink(func(from, to int) {
		usual := r.net.Offered(from, to) / int(warmUp/time.Second)
		r.net.Limit(from, to, zones.Link{BytesPerSecond: usual / 2})
	})
}

// starve lets the nodes run for about 3% of the time, as an exhausted CPU quota does.
func starve(ctx context.Context, r *rig) {
	signal := func(s syscall.Signal) {
		for _, n := range r.sickNodes() {
			n.Signal(s)
		}
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for ctx.Err() == nil {
		signal(syscall.SIGSTOP)
		time.Sleep(time.Duration(300+rng.IntN(400)) * time.Millisecond)
		signal(syscall.SIGCONT)
		time.Sleep(15 * time.Millisecond)
	}
}

func TestSickZoneDoesNoMoreHarmThanADeadOne(t *testing.T) {
	binary(t)
	for _, nodes := range []int{3, 6} {
		for _, f := range faults {
			t.Run(fmt.Sprint(f.name, "-", nodes), func(t *testing.T) { newRig(t, nodes, f.disks).compare(f) })
		}
	}
}

func (r *rig) compare(f fault) {
	r.net.Heal() // resets the counters of the links
	time.Sleep(warmUp)
	r.requireNoVerdict()

	ctx, cancel := context.WithCancel(r.Context())
	var striking sync.WaitGroup
	defer striking.Wait()
	defer cancel()
	struck := time.Now()
	striking.Go(func() { f.strike(ctx, r) })
	time.Sleep(reactWithin)
	sick := r.measure(measureFor)
	whole, err := r.clients.Measure(struck, time.Now())
	r.must(err)
	r.checkStatus()

	for _, n := range r.sickNodes() {
		r.must(n.Kill())
	}
	time.Sleep(5 * time.Second)
	dead := r.measure(measureFor)
	for _, group := range []string{"devices", "gateways"} {
		s := sick[group]
		r.Logf("%s: no wait over a second after %.0f s; %d of %d unanswered; p99 %d ms, switched off %d ms",
			group, whole[group].Settled.Seconds(), s.Unanswered, s.Sent, s.P99.Milliseconds(), dead[group].P99.Milliseconds())
		if dead[group].P99 > time.Second {
			r.Errorf("%s: the machine is too busy for a comparison", group)
		}
		if s.Sent == 0 || s.Unanswered > 0 || s.P99 > 2*dead[group].P99 {
			r.Errorf("%s: want all messages answered, with at most twice the p99", group)
		}
	}
	r.must(r.clients.Check(r.Context()))
}

// checkStatus requires that each healthy node names the sick ones, and blames no other.
func (r *rig) checkStatus() {
	for _, asked := range r.nodes {
		if asked.Zone == sickZone {
			continue
		}
		st := r.status(asked)
		for _, n := range r.nodes {
			named := slices.ContainsFunc(st.AlarmDetails, func(a alarm.Alarm) bool {
				return a.Code == alarm.NodeUnfit && a.Subject == alarm.Node(n.ID)
			})
			if named != (n.Zone == sickZone) {
				r.Errorf("%s calls %s (zone %s) unfit: %t; alarms: %q", asked.ID, n.ID, n.Zone, named, st.Alarms)
			}
		}
	}
}
