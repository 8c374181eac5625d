package plan

import (
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
)

// Only the comparison with a measured run depends on the values of the constants.

func configOf(flags string) (c Config, err error) {
	_, err = kong.Must(&c).Parse(strings.Fields("--sample 100k " + flags))
	return c, err
}

func planOf(ctx context.Context, flags string) (*Plan, error) {
	c, err := configOf(flags)
	if err != nil {
		return nil, err
	}
	return Make(ctx, c)
}

func mustPlan(t *testing.T, flags string) *Plan {
	t.Helper()
	p, err := planOf(t.Context(), flags)
	if err != nil {
		t.Fatalf("%s: %v", flags, err)
	}
	return p
}

func reads[T ~int64 | ~float64, P interface {
	*T
	encoding.TextUnmarshaler
}](t *testing.T, good map[string]T, bad ...string) {
	t.Helper()
	for text, want := range good {
		var got T
		if err := P(&got).UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q is %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range bad {
		var got T
		if err := P(&got).UnmarshalText([]byte(text)); err == nil || !strings.Contains(err.Error(), ": use ") {
			t.Errorf("%q is %v, %v; want a remedy", text, got, err)
		}
	}
}

func TestQuantitiesAreReadAsPeopleWriteThem(t *testing.T) {
	reads(t, map[string]Count{"1000000": 1e6, "1M": 1e6, "1m": 1e6, "1_000_000": 1e6, "1,000,000": 1e6, "1 000 000": 1e6, "1e6": 1e6, "2.5k": 2500, "1.1M": 1_100_000, "1 million": 1e6, "0": 0, "-5": -5},
		"", "M", "many", "1.5", "1,5M", "250.000", "1.000.000", "1e30", "NaN", "Inf", "0x10", "1Mi")
	reads(t, map[string]Span{"500ms": 0.5, "10s": 10, "1h30m": 5400, "5min": 300, "90d": 90 * day, "90 days": 90 * day, "1d12h": 1.5 * day, "6w": 42 * day, "12mo": 365 * day, "1y": 365 * day, "0": 0, "-1d": -day},
		"", "10", "3M", "forever", "y")
	reads(t, map[string]Share{"5%": 0.05, "0.05": 0.05, ".5": 0.5, "1": 1, "100 %": 1}, "", "half", "%")
	reads(t, map[string]Bytes{"64GiB": 64 * gib, "64G": 64 * gib, "64Gi": 64 * gib, "2TB": 2e12, "1.5 TiB": 1.5 * tib}, "", "64", "64x")
}

func TestWhatCannotBePlannedIsRefusedWithTheReason(t *testing.T) {
	for flags, want := range map[string]string{
		"--devices 0":                                      "--devices is 0: use 1 to",
		"--devices=-5":                                     "--devices is -5",
		"--devices 1 --interval 0":                         "--interval is 0s",
		"--devices 1 --retention 0":                        "for unlimited retention",
		"--devices 1 --retention=-1y":                      "--retention is -365d",
		"--devices 1 --direct 5":                           "--direct is 500%",
		"--devices 1 --zones 0 --replicas 8":               "--replicas is 8: use 1 to 7\n--zones is 0",
		"--devices 1 --per-gateway 0":                      "--per-gateway is 0",
		"--devices 1 --price-disk NaN":                     "--price-disk is NaN",
		"--devices 1 --sensors 0":                          "--sensors is 0",
		"--devices 1B --direct 100% --interval 1d":         "connections (a node has been tested with 500,000",
		"--devices 10M --retention 100y --node-disk 1TiB":  "of disk (--node-disk is 1 TiB)",
		"--devices 10B --interval 1ms":                     "shards, and a cluster has at most 4,096",
		"--devices 3M --interval 1d --direct 1 --shards 3": "--shards is 3: use at least 4",
	} {
		if p, err := planOf(t.Context(), flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v; want %q", flags, p != nil, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := planOf(ctx, "--devices 1M"); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}

func TestPlansKeepToTheLimits(t *testing.T) {
	for _, flags := range []string{
		"--devices 1", "--devices 1 --interval 1y --sensors 1 --retention 1h", "--devices 100 --interval 1ms", "--devices 1k --sensors 1024",
		"--devices 1M", "--devices 1M --direct 100% --tls", "--devices 1M --replicas 5 --zones 5", "--devices 1M --replicas 5", "--devices 1M --zones 4",
		"--devices 1M --replicas 1 --zones 1", "--devices 1M --store postgres --price-disk 0.1", "--devices 1M --shards 1024", "--devices 3M --node-memory 4GiB --node-cores 8",
		"--devices 100M --node-cores 128 --node-memory 256GiB --node-disk 64TiB",
	} {
		p := mustPlan(t, flags)
		c, n := p.Config, p.Node
		if err := (meta.InitSpec{Shards: uint32(p.Shards), Replicas: c.Replicas}).Validate(); err != nil {
			t.Errorf("%s: cluster init would say: %v", flags, err)
		}
		if p.Nodes%c.Zones != 0 || p.Nodes < c.Replicas || n.Cores > float64(c.NodeCores) || n.Memory > c.NodeMemory || n.Disk > c.NodeDisk || n.Groups > groupsMax || n.Connections > float64(capacity.Connections(int64(n.Memory))) {
			t.Errorf("%s: %d nodes of %+v", flags, p.Nodes, n)
		}
		for _, part := range append(append(n.CoresUsed, n.MemoryUsed...), n.DiskUsed...) {
			if !(part.Value >= 0) {
				t.Errorf("%s: %+v", flags, part)
			}
		}
		if held := p.Spread.DevicesPerNode.Mean * float64(p.Nodes); math.Abs(held/float64(c.Devices)-float64(c.Replicas)) > 1e-6 {
			t.Errorf("%s: the nodes hold %v devices together", flags, held)
		}
		if stopped := p.Spread.LossWithoutQuorum; c.zoneSafe() != (stopped == 0) {
			t.Errorf("%s: planned as safe: %v, but the loss of a zone stops %d shards", flags, c.zoneSafe(), stopped)
		}
		var text strings.Builder
		if _, err := json.Marshal(p); errors.Join(err, p.Report().WriteText(&text), p.Report().WriteHTML(&text)) != nil || strings.Contains(text.String(), "NaN") || strings.Contains(text.String(), "%!") {
			t.Errorf("%s: %v\n%s", flags, err, &text)
		}
	}
	if err := (meta.InitSpec{Shards: shardsMax + 1, Replicas: 3}).Validate(); err == nil {
		t.Errorf("a cluster may have more than %d shards, but no plan has", shardsMax)
	}
}

// With a message a day, nothing but connections counts.
const sleepy = "--interval 1d --node-cores 64 --direct 100% "

func TestTheOtherZonesHaveRoomForTheClientsOfALostOne(t *testing.T) {
	for flags, want := range map[string]int{
		"--devices 1M": 3, "--devices 1000001": 6, "--devices 12M": 36, // 500,000 on each of two thirds of the nodes
		"--devices 1.5M --zones 4":    4,
		"--devices 1.5M --replicas 1": 3, // it stops with the zone anyway
	} {
		if p := mustPlan(t, sleepy+flags); p.Nodes != want {
			t.Errorf("%s: %d nodes, want %d (%q)", flags, p.Nodes, want, p.DecidedBy)
		}
	}
	if p := mustPlan(t, sleepy+"--devices 1000001"); len(p.DecidedBy) != 1 || !strings.HasPrefix(p.DecidedBy[0], "500,001 connections") {
		t.Errorf("decided by %q", p.DecidedBy)
	}
	if p := mustPlan(t, sleepy+"--devices 1k --zones 4"); p.Node.Groups != p.Shards || p.Spread.ReplicasPerNode.Max >= float64(p.Shards) {
		t.Errorf("four nodes hold %+v of %d shards, and have room for %d: three of them have to hold all", p.Spread.ReplicasPerNode, p.Shards, p.Node.Groups)
	}
	if p := mustPlan(t, sleepy+"--devices 1k --zones 2"); len(p.Warnings) == 0 || !strings.Contains(p.Warnings[0], "The loss of a zone stops") {
		t.Errorf("two zones: %q", p.Warnings)
	}
}

// setCPU replaces the constants of CPU for a test.
func setCPU(t *testing.T) {
	for _, v := range []*float64{&cpuSmallBlocks, &smallBlock, &cpuLargeBlocks, &largeBlock, &cpuOrigin, &gatherBusy} {
		was := *v
		t.Cleanup(func() { *v = was })
	}
	cpuSmallBlocks, smallBlock, cpuLargeBlocks, largeBlock, cpuOrigin, gatherBusy = 30, 20, 14, 100, 3, 20
}

func TestCPUOfTheMeasuredLoadIsWhatWasMeasured(t *testing.T) {
	setCPU(t)
	// 3 nodes x 10 shards x 50 blocks a second; without zones, so that nothing is set aside for their loss.
	for perBlock, want := range map[float64]float64{20: 30, 100: 14} {
		c := Config{Devices: 1000, Interval: Span(1000 / (1500 * perBlock)), Sensors: 4, Replicas: 3, Zones: 1, Store: "postgres"}
		if got := 3 * c.cores(layout{nodes: 3, shards: 10, share: 1}).Sum() / c.messages() * 1e6; math.Abs(got-want) > 0.01 {
			t.Errorf("%v messages in a block: %v us each, want %v", perBlock, got, want)
		}
	}
}

// The figures are those of sluice-bench scale --nodes 9 --duration 25s on the EPYC, with 52 bytes of TCP/IP per write.
func TestModelAgreesWithTheRunOnNineNodes(t *testing.T) {
	c := Config{Devices: 3000, Interval: 3000.0 / 17_104, Sensors: 4, Direct: 1, Replicas: 3, Zones: 3}
	l := layout{nodes: 9, shards: 72, groups: 24, share: 1.0 / 3}
	b := c.batching(l, 0.162) // gives the measured 4.34 messages per block
	for name, x := range map[string][2]float64{
		"messages per entry": {c.messages() / b.entries, 18.5},
		"bytes per message":  {float64(c.network(l, b, 2).Nodes) / c.messages(), 160 + 52*0.204},
		"CPU us per message": {(cpuPerMessage()+b.cpu()/c.messages())*1e6 + cpuSocket, 79.5},
	} {
		if math.Abs(x[0]/x[1]-1) > 0.2 {
			t.Errorf("%s: %.1f, measured %.1f", name, x[0], x[1])
		}
	}
}

// The figures are those of make bench-budget and sluice bench million on the EPYC, with 52 bytes of TCP/IP per write.
func TestModelAgreesWithTheRunsOnThreeNodes(t *testing.T) {
	agrees := func(name string, planned, measured float64) {
		t.Logf("%s: %.2f times the measurement", name, planned/measured)
		if math.Abs(planned/measured-1) > 0.3 {
			t.Errorf("%s: %.2f, measured %.2f", name, planned, measured)
		}
	}
	for budget, run := range map[string]struct{ cores, syncs, bytes float64 }{
		"4ms":  {1.01, 2700, 1_078_000},
		"50ms": {0.39, 148, 479_000},
	} {
		p := mustPlan(t, "--devices 10k --direct 100% --shards 24 --latency-budget "+budget)
		agrees(budget+", cores", 3*p.Node.BusyCores, run.cores)
		agrees(budget+", syncs", 3*p.Node.IOPSUsed[0].Value, run.syncs)
		agrees(budget+", traffic", float64(p.Network.BetweenZones), run.bytes)
	}
	p := mustPlan(t, "--devices 1M --direct 0.5% --per-gateway 1000 --shards 24")
	c, l := p.Config, layout{nodes: 3, shards: 24, groups: 24, share: 1}
	cores := p.Node.CoresUsed
	agrees("a million, cores before the first compaction", 3*cores[:len(cores)-1].Sum(), 1.59)
	agrees("a million, memory", 3*p.Node.MemoryUsed.Sum(), 9.4*gib)
	agrees("a million, traffic without spare cores", float64(c.network(l, c.finestBatching(l, 0), 2).BetweenZones), 39.6*c.messages())
}

// On the Xeon, a reading took 26 us more than in a bare cluster, and the largest node had 836 MiB.
func TestProductionAgreesWithTheRehearsal(t *testing.T) {
	const fleet = "--devices 100k --sensors 3 --shards 24 --tls --latency-budget 50ms"
	bare := mustPlan(t, fleet)
	production := mustPlan(t, fleet+" --production")
	const survivors = 2
	cores := survivors * (production.Node.CoresUsed.Sum() - bare.Node.CoresUsed.Sum())
	if want := 10_000 * (158 - 81) / 1e6; math.Abs(cores/want-1) > 0.1 {
		t.Errorf("production adds %.2f cores, want about %.2f", cores, want)
	}
	if used := production.Node.MemoryUsed.Sum() / mib; used < 836 || used > 1.5*836 {
		t.Errorf("a node uses %.0f MiB, want 836 or up to half more", used)
	}
	large := mustPlan(t, "--devices 10M --retention 7d --production")
	if without := mustPlan(t, "--devices 10M --retention 7d"); large.Nodes <= without.Nodes {
		t.Errorf("a large fleet has %d nodes in production, and %d without", large.Nodes, without.Nodes)
	}
}

func TestAdviceOnShardsHolds(t *testing.T) {
	setCPU(t)
	const fleet = "--devices 100M --retention 1d "
	p := mustPlan(t, fleet)
	var shards int
	for _, w := range p.Warnings {
		fmt.Sscanf(w, "With --shards %d", &shards)
	}
	if few := mustPlan(t, fleet+fmt.Sprint("--shards ", shards)); shards == 0 || few.Month[0].Quantity > 0.8*p.Month[0].Quantity {
		t.Errorf("%v cores with %d shards, %v with %d; it says %q", p.Month[0].Quantity, p.Shards, few.Month[0].Quantity, shards, p.Warnings)
	}
}

func TestAMonthAddsUp(t *testing.T) {
	p := mustPlan(t, "--devices 10k --interval 10s --retention 99d --price-core 20 --price-disk 0.1")
	near := func(what string, got, want float64) {
		t.Helper()
		if math.Abs(got-want) > 0.01*want {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	near("store of a node", p.Node.DiskUsed[len(p.Node.DiskUsed)-1].Value, 4000*100*86_400*storedBytes(4320))
	near("cost of cores", p.Month[0].Cost, 3*p.Node.Cores*20)
	near("cost of memory, which has no price", p.Month[1].Cost, 0)
	near("cost of disk", p.Month[2].Cost, 3*float64(p.Node.Disk)/(1<<30)*0.1)
	near("traffic between zones, with a node in each", p.Month[3].Quantity, float64(p.Network.Nodes)*730*3600/(1<<30))
	near("the same with one zone", float64(mustPlan(t, "--devices 10k --zones 1").Network.BetweenZones), 0)

	var text strings.Builder
	if err := p.Report().WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for _, c := range Constants {
		if !strings.Contains(text.String(), c.Name) || !strings.Contains(text.String(), c.Command) {
			t.Errorf("the report does not name %+v", c)
		}
	}
}

func TestGrowthMovesLittleAndNodesAreEven(t *testing.T) {
	c := Config{Devices: 100_000_000, Sample: 500_000, Replicas: 3, Zones: 3}
	perShard, hashed, err := c.hash(t.Context(), 768)
	if err != nil || hashed != c.Sample {
		t.Fatal(hashed, err)
	}
	s := c.spread(48, perShard)
	if s.DevicesPerNode.Max > 1.1*s.DevicesPerNode.Mean || math.Abs(float64(s.GrowthMoves)/s.GrowthMovesIdeal-1) > 0.25 ||
		s.LossWithoutQuorum != 0 || s.LossElections != 256 || s.EvictionMoves < 768 || s.FollowersElsewhere != 2 {
		t.Errorf("%+v", s)
	}
}

func TestTimescaleSizeCountsAggregates(t *testing.T) {
	size := func(interval string) Parts {
		return mustPlan(t, "--devices 1000 --sensors 4 --retention 90d --store postgres --interval "+interval).Timescale
	}
	slow, fast := size("1m"), size("30s")
	if want := 4000 * 1440 * (2*timescaleBucket + 6*columnBucket); math.Abs(slow[1].Value-want) > 1 {
		t.Errorf("minutes take %v, want %v", slow[1].Value, want)
	}
	if math.Abs(fast[0].Value/slow[0].Value-2) > 0.01 || fast[1] != slow[1] || fast[2] != slow[2] {
		t.Errorf("twice the messages: %v, against %v; want the same aggregates", fast, slow)
	}
}

func TestPlanSaysWhenOneDatabaseServerIsNotEnough(t *testing.T) {
	for flags, cause := range map[string]string{
		"--store timescaledb --devices 100k":                "",
		"--store timescaledb --devices 100k --retention 9y": "volume",
		"--store timescaledb --devices 1M --retention 60d":  "",
		"--store timescaledb --devices 1M --batch-window 0": "aggregating",
		"--store timescaledb --devices 4M --retention 7d":   "aggregating",
		"--store postgres --devices 1M":                     "volume",
	} {
		p := mustPlan(t, flags)
		warnings := strings.Join(p.Warnings, " ")
		if many := cause != ""; many != (p.Database.Servers > 1) || many != strings.Contains(warnings, "not enough") || !strings.Contains(warnings, cause) {
			t.Errorf("%s: %+v with the warnings %q, want the cause %q", flags, p.Database, warnings, cause)
		}
	}
}

// The sizes are those of make bench-layout.
func TestPlanAgreesWithTheMeasuredLayouts(t *testing.T) {
	for flags, want := range map[string]float64{
		"--devices 10k --interval 10s": 16.3,
		"--devices 10k --interval 1m":  14.7,
		"--devices 10k --interval 15m": 18.0,
		"--devices 1M --interval 1m":   18.3,
	} {
		p := mustPlan(t, "--store timescaledb --batch-window 15m --retention 365d "+flags)
		if got := p.Timescale[0].Value / p.Readings / (365 * day); math.Abs(got/want-1) > 0.15 {
			t.Errorf("%s: %.1f bytes per reading, want %.1f", flags, got, want)
		}
	}
}

func TestPlanNamesTheBatchWindowThatItAssumes(t *testing.T) {
	for flags, want := range map[string]struct{ assumed, columnar bool }{
		"--devices 10k":                                 {},
		"--devices 1M":                                  {assumed: true, columnar: true},
		"--devices 10k --batch-window 5m":               {columnar: true},
		"--devices 10k --batch-window 5m --interval 5m": {},
	} {
		p := mustPlan(t, "--store timescaledb "+flags)
		assumed := strings.Contains(strings.Join(p.Warnings, " "), "store.batch_window: 15m")
		if assumed != want.assumed || p.Database.Columnar != want.columnar {
			t.Errorf("%s: %+v with the warnings %q, want %+v", flags, p.Database, p.Warnings, want)
		}
	}
}

func TestLocalRetentionMovesTheHistoryToABucket(t *testing.T) {
	const fleet = "--devices 1M --interval 10s --retention 365d"
	local, p := mustPlan(t, fleet), mustPlan(t, fleet+" --local-retention 3d")
	stored := local.Node.DiskUsed.Sum() * float64(local.Nodes) / 3
	if ratio := float64(p.Bucket.Bytes) / stored; p.Nodes != 3 || p.Node.Disk > tib || ratio < 0.7 || ratio > 1 || p.Bucket.Writes < p.Bucket.Objects/12 {
		t.Errorf("%d nodes with %v, and %+v for %v of files", p.Nodes, p.Node.Disk, p.Bucket, Bytes(stored))
	}
	all, recent := mustPlan(t, fleet+" --store timescaledb"), mustPlan(t, fleet+" --store timescaledb --local-retention 3d")
	if recent.Database.Disk > all.Database.Disk/10 {
		t.Errorf("the database needs %v instead of %v", recent.Database.Disk, all.Database.Disk)
	}
}
