package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// LogCmd is the command "sluice log".
type LogCmd struct {
	Level logLevelCmd `cmd:"" role:"operator" help:"Show or change the log level of running nodes."`
}

type logLevelCmd struct {
	connect.APIFlags
	Level string             `arg:"" optional:"" help:"debug, info, warn or error; omit to show the current level."`
	For   time.Duration      `help:"Revert to the configured level after this time; default: at the next restart."`
	Node  []telemetry.NodeID `placeholder:"ID" help:"Change this node only; may be repeated."`
	JSON  bool               `name:"json" help:"Print JSON."`
}

func (c *logLevelCmd) Run(ctx context.Context) error {
	if c.Level == "" && (c.For != 0 || len(c.Node) > 0) {
		return errors.New("no level specified: use sluice log level debug --for 10m, for example")
	}
	return c.With(func(cl *client.Client) error {
		ask := func() (v1.LogLevels, error) { return cl.LogLevels(ctx) }
		if c.Level != "" {
			change := v1.LogChange{Level: c.Level, Nodes: c.Node}
			if c.For != 0 {
				change.For = c.For.String()
			}
			ask = func() (v1.LogLevels, error) { return cl.SetLogLevel(ctx, change) }
		}
		levels, err := ask()
		if err != nil {
			return err
		}
		if c.JSON {
			err = output.JSON(output.Stdout, levels)
		} else {
			err = printLogLevels(levels.Nodes)
		}
		for _, l := range levels.Nodes {
			if l.Error != "" && c.Level != "" {
				err = errors.Join(err, fmt.Errorf("cannot change the log level of node %s: %s", l.Node, l.Error))
			}
		}
		return err
	})
}

func printLogLevels(levels []v1.LogLevel) error {
	t := output.NewTable(output.Stdout, "NODE", "LEVEL", "UNTIL", "NOTE")
	for _, l := range levels {
		until := ""
		if l.Until != nil {
			until = l.Until.String()
		}
		t.Row(string(l.Node), l.Level, until, l.Error)
	}
	return t.Flush()
}
