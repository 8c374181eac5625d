package edgecmd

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
	JSON bool `name:"json" help:"Print JSON, one gateway per line."`
}

// Run implements kong.
func (c *listCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Sites(ctx)
		if err != nil {
			return err
		}
		if !c.JSON {
			return printSites(list)
		}
		for i := range list {
			if err := output.JSONLine(output.Stdout, list[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

func printSites(list []v1.Site) error {
	t := output.NewTable(output.Stdout, "SITE", "STATE", "LAST CONTACT", ">BACKLOG", ">DROPPED", ">DAMAGED", ">PROBLEMS", "VERSION", "ALERTS")
	for i := range list {
		s := &list[i]
		t.Row(s.ID, s.State, formatTime(s.LastContact), formatCount(s.Backlog), formatCount(s.Dropped), formatCount(s.Damaged), strconv.Itoa(len(s.Problems)),
			cmp.Or(output.Printable(s.Version), "-"), strings.Join(s.Alerts, ","))
	}
	return t.Flush()
}

type showCmd struct {
	SiteArg
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *showCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		site, err := cl.Site(ctx, c.Site)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSONLine(output.Stdout, site)
		}
		return printSite(&site)
	})
}

func printSite(s *v1.Site) error {
	lines := [][2]string{
		{"site", s.ID}, {"devices", strings.Join(s.Devices, ",")}, {"offline after", s.OfflineAfter}, {"certificate lifetime", s.CertificateLifetime},
		{"state", s.State}, {"node", s.Node}, {"last contact", formatTime(s.LastContact)}, {"address", s.Address}, {"version", s.Version}, {"platform", s.Platform},
		{"backlog", formatCount(s.Backlog)}, {"dropped messages", formatCount(s.Dropped)}, {"damaged records", formatCount(s.Damaged)}, {"alerts", strings.Join(s.Alerts, ",")},
	}
	for _, problem := range s.Problems {
		lines = append(lines, [2]string{"problem", problem})
	}
	for _, line := range lines {
		if line[1] != "" {
			fmt.Fprintf(output.Stdout, "%-22s%s\n", line[0], output.Printable(line[1]))
		}
	}
	if len(s.Losses) == 0 {
		return nil
	}
	fmt.Fprintln(output.Stdout)
	t := output.NewTable(output.Stdout, "LOSS", ">RECORDS", ">MESSAGES", "FROM", "TO", "DETAIL")
	for _, l := range s.Losses {
		messages := "-"
		if l.Messages > 0 {
			messages = formatCount(l.Messages)
		}
		t.Row(output.Printable(l.Reason), formatCount(l.Records), messages, formatTime(l.From), formatTime(l.To), output.Printable(l.Detail))
	}
	return t.Flush()
}

func formatCount(n uint64) string { return strconv.FormatUint(n, 10) }

func formatTime(t v1.Time) string {
	if t == 0 {
		return "-"
	}
	return time.UnixMicro(int64(t)).UTC().Format(time.RFC3339)
}
