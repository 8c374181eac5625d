package controlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

// ClientsCmd is the command "sluice clients".
type ClientsCmd struct {
	List       clientsListCmd       `cmd:"" role:"viewer" help:"List MQTT clients that are connected or have a persistent session, by id."`
	Show       clientsShowCmd       `cmd:"" role:"viewer" help:"Show one MQTT client with its subscriptions and its will."`
	Refusals   clientsRefusalsCmd   `cmd:"" role:"viewer" help:"Show rejected MQTT connections with cause and remedy."`
	Disconnect clientsDisconnectCmd `cmd:"" role:"operator" help:"Disconnect MQTT clients, or end their sessions."`
	Limit      clientsLimitCmd      `cmd:"" role:"operator" help:"Slow down a client, login, device or group, or remove that limit."`
	Block      clientsBlockCmd      `cmd:"" role:"operator" help:"Disconnect and refuse a client id or an address for a time, or end that block."`
	Restraints clientsRestraintsCmd `cmd:"" role:"viewer" help:"List the rate limits, and the blocks that are in force."`
	Prune      clientsPruneCmd      `cmd:"" role:"operator" help:"End the persistent sessions of offline clients that match a filter."`
}

type clientsListCmd struct {
	connect.APIFlags
	Connected bool   `xor:"state" help:"Show only connected clients."`
	Away      bool   `xor:"state" help:"Show only offline clients that have a session."`
	Durable   bool   `help:"Show only clients with a persistent session."`
	Node      string `help:"Filter by the node that the client is or was last connected to."`
	Prefix    string `help:"Filter by client id prefix."`
	Contains  string `help:"Filter by client id substring."`
	Address   string `help:"Filter by remote address: 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16."`
	Protocol  string `help:"Filter by MQTT version: 3.1, 3.1.1 or 5."`
	Limit     int    `default:"1000" help:"Maximum number of clients; 0 for all, the default in a pipe or file."`
	Count     bool   `help:"Print only the number of matching clients."`
	listing.FormatFlag
}

func (c *clientsListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all clients")
	}
	q := client.ClientsQuery{Prefix: c.Prefix, Contains: c.Contains, Node: c.Node, Address: c.Address, Protocol: c.Protocol}
	if c.Connected || c.Away {
		q.Connected = &c.Connected
	}
	if c.Durable {
		q.Durable = &c.Durable
	}
	if c.Count {
		return c.With(func(cl *client.Client) error { return countClients(ctx, cl, q) })
	}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, v1.ClientsLimitMax)
	}
	return c.With(func(cl *client.Client) error {
		err := listing.Print(c.Selected(), "clients", c.Limit, clientColumns, cl.MQTTClients(ctx, q))
		if err == nil && c.Selected() == "table" && progress.Columns(os.Stdout) > 0 { // scripts count the lines
			printConnected(ctx, cl)
		}
		return err
	})
}

func countClients(ctx context.Context, cl *client.Client, q client.ClientsQuery) error {
	q.Page = v1.ClientsLimitMax
	n := 0
	for _, err := range cl.MQTTClients(ctx, q) {
		if err != nil {
			return err
		}
		n++
	}
	_, err := fmt.Fprintln(output.Stdout, n)
	return err
}

// printConnected adds the total to a list, if the nodes report it.
func printConnected(ctx context.Context, cl *client.Client) {
	live, err := cl.Live(ctx, 0)
	switch {
	case err != nil:
	case live.Partial:
		fmt.Fprintf(output.Stderr, "at least %s connected in the cluster: a node is not responding\n", output.Count(live.Clients))
	default:
		fmt.Fprintf(output.Stderr, "%s connected in the cluster\n", output.Count(live.Clients))
	}
}

var clientColumns = []listing.Column[v1.MQTTClient]{
	{Name: "client_id", Title: "CLIENT", Cell: func(c *v1.MQTTClient) string { return c.ID }},
	{Name: "connected", Title: "", Cell: func(c *v1.MQTTClient) string { return strconv.FormatBool(c.Connected) }},
	{Name: "", Title: "STATE", Cell: clientState},
	{Name: "node", Title: "NODE", Cell: func(c *v1.MQTTClient) string { return string(c.Node) }},
	{Name: "identity", Title: "", Cell: func(c *v1.MQTTClient) string { return c.Identity }},
	{Name: "address", Title: "ADDRESS", Cell: func(c *v1.MQTTClient) string { return c.Address }},
	{Name: "transport", Title: "", Cell: func(c *v1.MQTTClient) string { return c.Transport }},
	{Name: "protocol", Title: "MQTT", Cell: func(c *v1.MQTTClient) string { return c.Protocol }},
	{Name: "keep_alive_seconds", Title: "", Cell: keepAlive},
	{Name: "since", Title: "SINCE", Cell: func(c *v1.MQTTClient) string { return c.Since.String() }},
	{Name: "durable", Title: "", Cell: func(c *v1.MQTTClient) string { return strconv.FormatBool(c.Durable) }},
	{Name: "expiry_seconds", Title: "", Cell: func(c *v1.MQTTClient) string { return strconv.FormatInt(c.Expiry, 10) }},
	{Name: "ends", Title: "", Cell: func(c *v1.MQTTClient) string { return optionalTime(c.Ends) }},
	{Name: "subscriptions", Title: ">SUBSCRIPTIONS", Cell: func(c *v1.MQTTClient) string { return strconv.Itoa(c.Subscriptions) }},
	{Name: "queued", Title: ">QUEUED", Cell: func(c *v1.MQTTClient) string { return strconv.Itoa(c.Queued) }},
	{Name: "queued_bytes", Title: "", Cell: func(c *v1.MQTTClient) string { return strconv.Itoa(c.QueuedBytes) }},
	{Name: "in_flight", Title: "", Cell: func(c *v1.MQTTClient) string { return strconv.Itoa(c.InFlight) }},
	{Name: "username", Title: "USER", Cell: func(c *v1.MQTTClient) string { return c.User }},
}

func clientState(c *v1.MQTTClient) string {
	if c.Connected {
		return "connected"
	}
	return "away"
}

func keepAlive(c *v1.MQTTClient) string {
	if c.KeepAlive == nil {
		return ""
	}
	return strconv.Itoa(*c.KeepAlive)
}

func optionalTime(t *v1.Time) string {
	if t == nil {
		return ""
	}
	return t.String()
}

type clientsShowCmd struct {
	connect.APIFlags
	ID   string `arg:"" help:"Client id."`
	JSON bool   `name:"json" help:"Print JSON."`
}

func (c *clientsShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		m, err := cl.MQTTClient(ctx, c.ID)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, m)
		}
		return printClient(output.Stdout, &m)
	})
}

func printClient(w io.Writer, c *v1.MQTTClient) error {
	if c.Connected {
		fmt.Fprintf(w, "%s  connected to %s since %s\n", output.Printable(c.ID), c.Node, c.Since)
	} else {
		fmt.Fprintf(w, "%s  away, last connected to %s at %s, session expires %s\n", output.Printable(c.ID), c.Node, c.Since, cmp.Or(optionalTime(c.Ends), "now"))
	}
	t := output.NewTable(w, "", "")
	t.Rows = t.Rows[:0] // no titles
	for _, line := range [][2]string{
		{"identity", output.Printable(c.Identity)},
		{"user name", output.Printable(c.User)},
		{"address", c.Address},
		{"protocol", output.Joined(c.Protocol, c.Transport)},
		{"keep-alive", seconds(c.KeepAlive)},
		{"session", map[bool]string{true: "persists after disconnect for " + (time.Duration(c.Expiry) * time.Second).String(), false: "ends with the connection"}[c.Durable]},
		{"waiting", fmt.Sprintf("%d unacknowledged messages (%s), %d of them sent", c.Queued, output.Size(int64(c.QueuedBytes)), c.InFlight)},
		{"lost", lostMessages(c.Lost)},
	} {
		if line[1] != "" {
			t.Row("  "+line[0], line[1])
		}
	}
	if m := c.Will; m != nil {
		payload := payloadExcerpt(&m.RetainedMessage)
		if m.PayloadHidden {
			payload = "(the payload needs the action watch)"
		}
		t.Row("  will", fmt.Sprintf("%s, QoS %d, %s, %d s after the connection is lost: %s", output.Printable(m.Topic), m.QoS,
			map[bool]string{true: "retained", false: "not retained"}[m.Retain], m.Delay, payload))
	}
	for _, r := range c.Refused[:min(len(c.Refused), 5)] {
		t.Row("  refused", view.RefusalText(&r))
	}
	if err := t.Flush(); err != nil || len(c.Filters) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = output.NewTable(w, "SUBSCRIPTION", ">QOS", "OPTIONS")
	for _, f := range c.Filters {
		options := ""
		for _, o := range []struct {
			set  bool
			name string
		}{{f.NoLocal, "no local"}, {f.RetainAsPublished, "retain as published"}, {f.Identifier > 0, "identifier " + strconv.Itoa(int(f.Identifier))}} {
			if o.set {
				options = output.Joined(options, o.name)
			}
		}
		t.Row(output.Printable(f.Filter), strconv.Itoa(f.QoS), options)
	}
	return t.Flush()
}

func seconds(n *int) string {
	switch {
	case n == nil:
		return ""
	case *n == 0:
		return "none"
	}
	return strconv.Itoa(*n) + " s"
}

func lostMessages(n *uint64) string {
	if n == nil || *n == 0 {
		return ""
	}
	return fmt.Sprintf("%d messages since the nodes started because the queue was full: see the log for remedies", *n)
}

type clientsDisconnectCmd struct {
	connect.APIFlags
	ID         []string `arg:"" help:"Client ids."`
	EndSession bool     `help:"Also end the sessions, including those of offline clients. Discards subscriptions and queued messages."`
}

func (c *clientsDisconnectCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, id := range c.ID {
			do := cl.Disconnect
			if c.EndSession {
				do = cl.EndSession
			}
			d, err := do(ctx, id)
			if err != nil {
				return fmt.Errorf("disconnect %s: %w", output.Printable(id), err)
			}
			fmt.Fprintln(output.Stdout, output.Printable(id), outcome(&d))
		}
		return nil
	})
}

func outcome(d *v1.Disconnected) string {
	switch {
	case d.Ended && d.Connected:
		return "disconnected, session ended"
	case d.Ended:
		return "was offline, session ended"
	case d.Connected:
		return "disconnected"
	}
	return "was not connected: --end-session ends its session"
}

type clientsRefusalsCmd struct {
	connect.APIFlags
	Client string `arg:"" optional:"" help:"Client id or IP address; default: all recently rejected clients."`
	JSON   bool   `name:"json" help:"Print JSON, one rejection per line."`
}

// Run implements kong.
func (c *clientsRefusalsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.LoginRefusals(ctx, c.Client)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "LAST", ">COUNT", "CLIENT", "ADDRESS", "CAUSE", "REMEDY")
		for i := range list {
			r := &list[i]
			if c.JSON {
				if err := output.JSONLine(output.Stdout, *r); err != nil {
					return err
				}
				continue
			}
			t.Row(r.Last.String(), strconv.FormatUint(r.Count, 10), output.Printable(cmp.Or(r.Client, "-")), r.Address, output.Printable(r.Cause), output.Printable(r.Remedy))
		}
		if c.JSON {
			return nil
		}
		return t.Flush()
	})
}
