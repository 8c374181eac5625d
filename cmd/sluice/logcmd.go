package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type logCmd struct {
	Level logLevelCmd `cmd:"" role:"operator" help:"Show the level of each node's log, or change it while the nodes run."`
}

type logLevelCmd struct {
	apiFlag
	Level string             `arg:"" optional:"" help:"debug, info, warn or error; without it nothing is changed."`
	For   time.Duration      `help:"Go back to the configured level after this time; default: at the next start."`
	Node  []telemetry.NodeID `placeholder:"ID" help:"Change this node only; may be repeated."`
	JSON  bool               `name:"json" help:"Print JSON."`
}

func (c *logLevelCmd) Run(ctx context.Context) error {
	if c.Level == "" && (c.For != 0 || len(c.Node) > 0) {
		return errors.New("no level is named: sluice log level debug --for 10m")
	}
	return c.with(func(cl *client.Client) error {
		ask := func() (api.LogLevels, error) { return cl.LogLevels(ctx) }
		if c.Level != "" {
			change := api.LogChange{Level: c.Level, Nodes: c.Node}
			if c.For != 0 {
				change.For = c.For.String()
			}
			ask = func() (api.LogLevels, error) { return cl.SetLogLevel(ctx, change) }
		}
		levels, err := ask()
		if err != nil {
			return err
		}
		if c.JSON {
			err = printJSON(stdout, levels)
		} else {
			err = printLogLevels(levels.Nodes)
		}
		for _, l := range levels.Nodes {
			if l.Error != "" && c.Level != "" {
				err = errors.Join(err, fmt.Errorf("node %s has not changed its level: %s", l.Node, l.Error))
			}
		}
		return err
	})
}

func printLogLevels(levels []api.LogLevel) error {
	t := newTable(stdout, "NODE", "LEVEL", "UNTIL", "NOTE")
	for _, l := range levels {
		until := ""
		if l.Until != nil {
			until = l.Until.String()
		}
		t.row(string(l.Node), l.Level, until, l.Error)
	}
	return t.flush()
}
