package dashboardcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

type linkCmd struct {
	connect.APIFlags
	Name   string            `arg:"" help:"Name of the dashboard."`
	Period string            `placeholder:"DURATION" help:"A range that ends when the link is opened, such as 6h."`
	From   string            `placeholder:"TIME" help:"Start of a fixed range: RFC 3339, a date, Unix time, or 2h for two hours ago."`
	To     string            `placeholder:"TIME" help:"End of that range; default: now."`
	Var    map[string]string `mapsep:"none" placeholder:"NAME=VALUE" help:"Value of a variable; may be repeated."`
}

// Run implements kong.
func (c *linkCmd) Run(ctx context.Context) error {
	query, err := c.timeRange(time.Now())
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		d, err := cl.Dashboard(ctx, c.Name)
		if err != nil {
			return err
		}
		for name, value := range c.Var {
			if !slices.Contains(d.Variables, name) {
				return fmt.Errorf("dashboard %q has no variable %q: see sluice dashboard list", c.Name, name)
			}
			query.Set("var-"+name, value)
		}
		_, err = fmt.Fprintln(output.Stdout, address(c.API, c.Name, query))
		return err
	})
}

// timeRange resolves relative times, so that the link shows the same range tomorrow.
func (c *linkCmd) timeRange(now time.Time) (url.Values, error) {
	switch {
	case c.Period != "" && c.From+c.To != "":
		return nil, errors.New("specify --period or --from, not both")
	case c.From == "" && c.To != "":
		return nil, errors.New("--to requires --from")
	case c.Period != "":
		if length, err := duration.Parse(c.Period); err != nil || length < time.Second {
			return nil, fmt.Errorf("invalid period %q: use a duration such as 6h or 7d", c.Period)
		}
		return url.Values{"period": {c.Period}}, nil
	case c.From == "":
		return url.Values{}, nil
	}
	from, err := flagvalue.Time("--from", c.From, now)
	if err != nil {
		return nil, err
	}
	to, err := flagvalue.Time("--to", cmp.Or(c.To, "now"), now)
	if err != nil {
		return nil, err
	}
	if !from.Before(to) {
		return nil, errors.New("the time range is empty: --from must be before --to")
	}
	const layout = "2006-01-02T15:04:05.999Z"
	return url.Values{"from": {from.UTC().Format(layout)}, "to": {to.UTC().Format(layout)}}, nil
}

// address returns the page of a dashboard at the node that the client uses, without any credentials of that node's URL.
func address(node, name string, query url.Values) string {
	u, err := url.Parse(node)
	if err != nil {
		u = &url.URL{} // the client has refused it
	}
	page := url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/dashboards/" + name, RawQuery: query.Encode()}
	return page.String()
}
