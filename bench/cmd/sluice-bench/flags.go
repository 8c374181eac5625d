package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"

	"github.com/sluice-iot/sluice/bench/command"
)

// clusterFlags are those of every scenario that starts nodes.
type clusterFlags struct {
	Binary string `name:"binary" type:"path" default:"${sluice}" placeholder:"FILE" help:"Executable of the nodes; default: sluice beside this program."`
	command.Flags
}

// runOnCluster is command.Run for a scenario that starts nodes.
func runOnCluster[C any, T command.Result](ctx context.Context, f clusterFlags, cfg C, run func(context.Context, C) (T, error), problems ...error) error {
	if _, err := exec.LookPath(f.Binary); err != nil {
		problems = append(problems, fmt.Errorf("%w: run make build, or set --binary", err))
	}
	if c, ok := any(&cfg).(interface{ SetBinary(string) }); ok {
		c.SetBinary(f.Binary)
	}
	return command.Run(ctx, program, f.Flags, cfg, run, problems...)
}

func within[T cmp.Ordered](flag string, v, lo, hi T) error {
	if v >= lo && v <= hi {
		return nil
	}
	return fmt.Errorf("--%s is %v: use %v to %v", flag, v, lo, hi)
}

func atLeast[T cmp.Ordered](flag string, v, lo T) error {
	if v >= lo {
		return nil
	}
	return fmt.Errorf("--%s is %v: use at least %v", flag, v, lo)
}

func shards(n uint32) error { return within("shards", n, 1, 256) }
