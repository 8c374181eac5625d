package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/pprof/profile"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Cost is what all nodes of a cluster have spent in a span of time.
type Cost struct {
	Nodes, Own            time.Duration // CPU time of the nodes, and of this process
	Blocks, LogBytes      float64
	Syncs, CrossZoneBytes float64
	Stages                []StageShare // of the nodes' CPU time, in the order of a message's way
}

// StageShare is a part of a whole of 1.
type StageShare struct {
	Name  string
	Share float64
}

// MeasureCost profiles the nodes for d, in whole seconds. With a dir, the profiles are kept there as NODE.pprof.
func MeasureCost(ctx context.Context, c *devcluster.Cluster, d time.Duration, dir string) (*Cost, error) {
	var from, to Counters
	_ = from.Read(ctx, c) // releases before 1.0 lack some of these counters
	before, err := Observe(ctx, c)
	ownBefore, ownErr := CPUOf(os.Getpid())
	if err := errors.Join(err, ownErr); err != nil {
		return nil, err
	}
	profiles, errs := make([]*profile.Profile, len(c.Nodes())), make([]error, len(c.Nodes()))
	var wg sync.WaitGroup
	for i, n := range c.Nodes() {
		wg.Go(func() {
			if profiles[i], errs[i] = fetchProfile(ctx, n.Debug, d); errs[i] == nil && dir != "" {
				errs[i] = keepProfile(profiles[i], filepath.Join(dir, n.ID+".pprof"))
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("profile the nodes: %w", err)
	}
	after, err := Observe(ctx, c)
	ownAfter, ownErr := CPUOf(os.Getpid())
	if err := errors.Join(err, ownErr); err != nil {
		return nil, err
	}
	if to.Read(ctx, c) != nil {
		to = from
	}
	return &Cost{
		Nodes: after.CPU - before.CPU, Own: ownAfter - ownBefore, Stages: shares(profiles),
		Blocks: after.Blocks - before.Blocks, LogBytes: after.LogBytes - before.LogBytes,
		Syncs: to.Syncs - from.Syncs, CrossZoneBytes: to.CrossZone - from.CrossZone,
	}, nil
}

func keepProfile(p *profile.Profile, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(p.Write(f), f.Close())
}

func shares(profiles []*profile.Profile) (out []StageShare) {
	stages, total := map[string]float64{}, 0.0
	for _, p := range profiles {
		addStages(stages, p)
	}
	for _, v := range stages {
		total += v
	}
	for _, name := range StageOrder {
		out = append(out, StageShare{Name: name, Share: stages[name] / max(total, 1)})
	}
	return out
}
