package node

import (
	"context"
	"log/slog"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/node/simhost"
)

// RunSimulated is Run on a simulated machine, for the tests of this module. configure changes the default configuration.
func RunSimulated(ctx context.Context, logger *slog.Logger, machine simhost.Machine, configure func(*Config)) error {
	cfg := defaultConfig()
	configure(&cfg)
	cfg.defaults()
	sys := system{listen: machine.Listen, dial: machine.Dial, newGossip: machine.Gossip, disk: machine.Disk, clock: machine.Clock, logLinger: -1, found: newDamages()}
	sys.rewire = machine.Rewire
	sys.born = func(n *node) { machine.Started(n.parts) }
	var damage error
	for {
		err := runOnce(ctx, logger, "simulated", cfg, sys, damage)
		next, again := sys.found.nextRun(err)
		if ctx.Err() != nil || !again {
			return err
		}
		damage = next
		if disk := machine.Restarting(err, damage != nil); disk != nil {
			sys.disk = disk
		}
	}
}

// RunOnMachine is Run with the network of a simulated machine, for the tests of this module.
func RunOnMachine(ctx context.Context, log *obs.Log, version string, cfg Config, machine simhost.Machine) error {
	sys := system{listen: machine.Listen, dial: machine.Dial, newGossip: machine.Gossip, logLinger: -1, said: log}
	return runOn(ctx, slog.New(log), version, cfg, sys)
}

func (n *node) parts() simhost.Parts {
	return simhost.Parts{
		Serving: n.serving.Load(), Identity: n.identity, Gossip: n.gossip, Meta: n.meta,
		Host: n.host, Router: n.router, Server: n.server, Events: n.hub,
	}
}
