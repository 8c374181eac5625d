package partial

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/e2e/faults/disk"
	"github.com/sluice-iot/sluice/e2e/faults/zones"
	"github.com/sluice-iot/sluice/e2e/stock"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// sickZone is the zone that the faults impair.
const sickZone = "c"

// rig is a cluster with its network and clients.
type rig struct {
	*testing.T
	dir     string
	nodes   []*devcluster.Node
	net     *zones.Net
	disks   []*disk.Disk // of the sick zone
	clients *stock.Steady
}

func binary(t *testing.T) string {
	path := os.Getenv("PARTIAL_BINARY")
	if path == "" {
		t.Skip("run make faults-partial or make faults-uniform")
	}
	return path
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func newRig(t *testing.T, nodes int, withDisks bool) *rig {
	r := &rig{T: t, dir: t.ArtifactDir()}
	var err error
	r.net, err = zones.New(nodes)
	r.must(err)
	t.Cleanup(func() { r.net.Close() })
	opt := devcluster.Options{
		Binary: binary(t), Dir: r.dir, Nodes: nodes, Zones: []string{"a", "b", sickZone}, Shards: uint32(2 * nodes),
		Prefix:  r.net.Prefix,
		Environ: []string{"SLUICE_WAL_LATENCY_BUDGET=50ms", "SLUICE_WAL_SEGMENT_MIB=4"},
	}
	for i := range nodes {
		opt.Hosts = append(opt.Hosts, r.net.Host(i))
		if withDisks && opt.Zones[i%len(opt.Zones)] == sickZone {
			r.mount(fmt.Sprint("n", i))
		}
	}
	r.nodes = testcluster.StartWith(t, opt).Nodes()
	t.Cleanup(func() {
		for _, n := range r.nodes {
			n.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	r.clients, err = stock.StartSteady(ctx, stock.Config{Binary: opt.Binary, Dir: filepath.Join(r.dir, "stock"), Nodes: r.nodes})
	r.must(err)
	t.Cleanup(r.clients.Close)
	return r
}

func (r *rig) mount(node string) {
	d, err := disk.Mount(filepath.Join(r.dir, "disks", node), filepath.Join(r.dir, node))
	r.must(err)
	r.Cleanup(func() { d.Close() })
	r.disks = append(r.disks, d)
}

// eachLink visits the directions from the nodes of one zone to those of another.
func (r *rig) eachLink(from, to string, visit func(from, to int)) {
	for i, a := range r.nodes {
		for k, b := range r.nodes {
			if a.Zone == from && b.Zone == to {
				visit(i, k)
			}
		}
	}
}

// eachSickLink visits all directions into and out of the sick zone.
func (r *rig) eachSickLink(visit func(from, to int)) {
	for _, zone := range []string{"a", "b"} {
		r.eachLink(zone, sickZone, visit)
		r.eachLink(sickZone, zone, visit)
	}
}

func (r *rig) sickNodes() (out []*devcluster.Node) {
	for _, n := range r.nodes {
		if n.Zone == sickZone {
			out = append(out, n)
		}
	}
	return out
}

func (r *rig) status(n *devcluster.Node) v1.Status {
	cl, err := n.Client()
	r.must(err)
	defer cl.Close()
	st, err := cl.Status(r.Context())
	r.must(err)
	return st
}

// requireNoVerdict fails if any node has found a node unfit since its start.
func (r *rig) requireNoVerdict() {
	for _, n := range r.nodes {
		cl, err := n.Client()
		r.must(err)
		metrics, err := devcluster.Metrics(r.Context(), cl)
		cl.Close()
		r.must(err)
		if count, ok := metrics["sluice_fitness_verdicts_total"]; !ok || count > 0 {
			r.Errorf("%s has reached %v verdicts (exported: %t), want 0; alarms: %q", n.ID, count, ok, r.status(n).Alarms)
		}
	}
}

// measure waits for a period, and for the acknowledgements of its messages.
func (r *rig) measure(period time.Duration) map[string]stock.Service {
	from := time.Now()
	time.Sleep(period + 2*time.Second)
	service, err := r.clients.Measure(from, from.Add(period))
	r.must(err)
	return service
}
