package modelcmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type listCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print one JSON object per model."`
}

// Run implements kong.
func (c *listCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		models, err := cl.Models(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			for _, m := range models {
				if err := output.JSONLine(output.Stdout, m); err != nil {
					return err
				}
			}
			return nil
		}
		t := output.NewTable(output.Stdout, "NAME", "KIND", ">LATEST", "STATE", ">LAG", ">ROWS", ">FAILED", "ASSIGNED TO")
		for _, m := range models {
			if m.Stale != "" {
				warn("model %s is %s", m.Name, m.Stale)
			}
			latest := strconv.Itoa(m.Versions[len(m.Versions)-1].Version)
			t.Row(m.Name, m.Kind, latest, m.State, lagOf(&m), output.Count(m.Rows), output.Count(m.Failed), cmp.Or(describeAssignments(m.Assignments), "-"))
		}
		return t.Flush()
	})
}

func lagOf(m *v1.Model) string {
	if m.Lag == nil {
		return "-"
	}
	return output.Count(*m.Lag)
}

type showCmd struct {
	connect.APIFlags
	Model string `arg:"" help:"Name of the model."`
	JSON  bool   `name:"json" help:"Print JSON, with the complete lists."`
}

// Run implements kong.
func (c *showCmd) Run(ctx context.Context) error {
	name, _, _ := strings.Cut(c.Model, "@")
	return c.With(func(cl *client.Client) error {
		m, err := cl.Model(ctx, name)
		if err != nil {
			return err
		} else if c.JSON {
			return output.JSON(output.Stdout, m)
		}
		if m.LastErrorAt != nil {
			m.LastError = m.LastErrorAt.Time().Format(time.RFC3339) + " " + m.LastError
		}
		for _, field := range [][2]string{
			{"Kind", m.Kind}, {"State", m.State}, {"Assigned to", describeAssignments(m.Assignments)}, {"Outputs", abridge(m.Series)},
			{"Lag", lagOf(&m)}, {"Rows", output.Count(m.Rows)}, {"Failed rows", output.Count(m.Failed)}, {"Waiting", m.Waiting}, {"Last error", m.LastError},
			{"Stale", m.Stale},
		} {
			fmt.Fprintf(output.Stdout, "%-12s %s\n", field[0]+":", output.Printable(cmp.Or(field[1], "-")))
		}
		fmt.Fprintln(output.Stdout)
		t := output.NewTable(output.Stdout, ">VERSION", "CREATED", ">SIZE", "SHA-256", "NOTE", "FEATURES")
		for _, v := range m.Versions {
			t.Row(strconv.Itoa(v.Version), v.Created.Time().Format(time.RFC3339), output.Size(v.Size), fmt.Sprintf("%.12s", v.SHA256), cmp.Or(v.Note, "-"), abridge(v.Features))
		}
		return t.Flush()
	})
}
