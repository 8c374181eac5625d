package compare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/bench/floor"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

const floorNodes = 3

// floorSystem is the yardstick of package floor.
func floorSystem(program string) (*system, error) {
	path, err := findProgram(program, "build it with make bench-rivals or go build ./bench/floor/cmd/floor, and pass it with --floor")
	if err != nil {
		return nil, err
	}
	return &system{
		System: System{Name: "floor", Version: "a baseline, not a broker; three nodes", AckMeans: "synced to the disks of 2 of 3 nodes; not parsed",
			Checked: "count in both logs", promise: "every message is acknowledged, and counted in two logs"},
		start: func(ctx context.Context, dir string) (*server, error) { return startFloor(ctx, path, dir) },
	}, nil
}

func startFloor(ctx context.Context, program, dir string) (*server, error) {
	port, err := devcluster.FreePorts(2 * floorNodes)
	if err != nil {
		return nil, err
	}
	var dirs, configs []string
	s := &server{check: func(_ context.Context, t *turn) report.Checks { return report.Checks{checkFloor(dirs, t.tally.Sent)} }}
	for i := range floorNodes {
		cfg := floor.Config{MQTT: loopback(port + i), Listen: loopback(port + floorNodes + i), Next: loopback(port + floorNodes + (i+1)%floorNodes),
			Dir: filepath.Join(dir, fmt.Sprint("n", i))}
		text, err := json.Marshal(cfg)
		if err = errors.Join(err, os.Mkdir(cfg.Dir, 0o750), os.WriteFile(cfg.Dir+".conf", text, 0o600)); err != nil {
			return nil, err
		}
		s.addrs, dirs, configs = append(s.addrs, cfg.MQTT), append(dirs, cfg.Dir), append(configs, cfg.Dir+".conf")
	}
	return startProcesses(ctx, s, program, configs...)
}

func checkFloor(dirs []string, sent uint64) report.Check {
	check := report.Check{Name: "Two logs have every message"}
	var own, copied uint64
	for _, dir := range dirs {
		o, c, err := floor.Count(dir)
		if err != nil {
			check.Detail = err.Error()
			return check
		}
		own, copied = own+o, copied+c
	}
	check.Passed = own == sent && copied == sent
	check.Detail = fmt.Sprintf("%d sent, %d in the logs of the receiving nodes, %d in those of their replicas", sent, own, copied)
	return check
}
