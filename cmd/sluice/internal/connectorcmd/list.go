package connectorcmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type listFlags struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print one JSON object per connector, with its definition."`
}

func (f *listFlags) list(ctx context.Context, d v1.ConnectorDirection) error {
	return f.With(func(cl *client.Client) error {
		list, err := cl.Connectors(ctx, d)
		if err != nil {
			return err
		}
		if f.JSON {
			for _, c := range list {
				if err := output.JSONLine(output.Stdout, c); err != nil {
					return err
				}
			}
			return nil
		}
		columns := []string{"NAME", "TYPE", "TOPIC", "STATE", "NODE", ">LAG", ">RECORDS"}
		if d == v1.ConnectorSource {
			columns = append(columns, ">QUARANTINED", ">SKIPPED")
		}
		t := output.NewTable(output.Stdout, append(columns, "LAST ERROR")...)
		for _, c := range list {
			lag, lastError := "-", cmp.Or(c.LastError, "-")
			if c.Lag != nil {
				lag = output.Count(*c.Lag)
			}
			if c.LastErrorAt != nil {
				lastError = c.LastErrorAt.Time().Format("2006-01-02T15:04:05Z ") + lastError
			}
			row := []string{c.Name, c.Config.Type, c.Config.Topic + c.Config.Stream, c.State, cmp.Or(c.Node, "-"), lag, output.Count(c.Records), output.Count(c.Quarantined), output.Count(c.Skipped)}
			t.Row(append(row[:len(columns)], lastError)...)
		}
		err = t.Flush()
		for i := range list {
			printNotice(d, &list[i])
		}
		return err
	})
}

// printNotice writes to standard error, so that scripts can still parse the table.
func printNotice(d v1.ConnectorDirection, c *v1.Connector) {
	if c.Notice != "" {
		fmt.Fprintf(output.Stderr, "%s %s: %s\n", d, c.Name, c.Notice)
	}
	if c.Duplicates > 0 {
		fmt.Fprintf(output.Stderr, "%s %s: duplicates discarded by NATS: %s\n", d, c.Name, output.Count(c.Duplicates))
	}
}
