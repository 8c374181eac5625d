package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type clientsCmd struct {
	List       clientsListCmd       `cmd:"" role:"viewer" help:"List MQTT clients by id, connected or with a session that waits for them."`
	Show       clientsShowCmd       `cmd:"" role:"viewer" help:"Show one MQTT client with its subscriptions and its will."`
	Refusals   clientsRefusalsCmd   `cmd:"" role:"viewer" help:"Show MQTT clients that were not let in, with cause and remedy."`
	Disconnect clientsDisconnectCmd `cmd:"" role:"operator" help:"Close the connections of MQTT clients, or end their sessions."`
}

type clientsListCmd struct {
	apiFlag
	Connected bool   `xor:"state" help:"Only clients that are connected."`
	Away      bool   `xor:"state" help:"Only clients that are not, and have a session."`
	Durable   bool   `help:"Only clients whose session outlives the connection."`
	Node      string `help:"Only clients that are connected to this node, or were last."`
	Prefix    string `help:"Only client ids that begin so."`
	Contains  string `help:"Only client ids with this part."`
	Address   string `help:"Only clients that are connected from 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16."`
	Protocol  string `help:"Only clients that are connected with 3.1, 3.1.1 or 5."`
	Limit     int    `default:"1000" help:"Clients at most; 0: all."`
	formatFlag
}

func (c *clientsListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("limit is negative: use 0 for all clients")
	}
	q := client.ClientsQuery{Prefix: c.Prefix, Contains: c.Contains, Node: c.Node, Address: c.Address, Protocol: c.Protocol}
	if c.Connected || c.Away {
		q.Connected = &c.Connected
	}
	if c.Durable {
		q.Durable = &c.Durable
	}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, api.ClientsLimitMax)
	}
	return c.with(func(cl *client.Client) error {
		return printList(c.format(), "clients", c.Limit, clientColumns, cl.MQTTClients(ctx, q))
	})
}

var clientColumns = []column[api.MQTTClient]{
	{"client_id", "CLIENT", func(c *api.MQTTClient) string { return c.ID }},
	{"connected", "", func(c *api.MQTTClient) string { return strconv.FormatBool(c.Connected) }},
	{"", "STATE", clientState},
	{"node", "NODE", func(c *api.MQTTClient) string { return string(c.Node) }},
	{"identity", "", func(c *api.MQTTClient) string { return c.Identity }},
	{"address", "ADDRESS", func(c *api.MQTTClient) string { return c.Address }},
	{"transport", "", func(c *api.MQTTClient) string { return c.Transport }},
	{"protocol", "MQTT", func(c *api.MQTTClient) string { return c.Protocol }},
	{"keep_alive_seconds", "", keepAlive},
	{"since", "SINCE", func(c *api.MQTTClient) string { return c.Since.String() }},
	{"durable", "", func(c *api.MQTTClient) string { return strconv.FormatBool(c.Durable) }},
	{"expiry_seconds", "", func(c *api.MQTTClient) string { return strconv.FormatInt(c.Expiry, 10) }},
	{"ends", "", func(c *api.MQTTClient) string { return optionalTime(c.Ends) }},
	{"subscriptions", ">SUBSCRIPTIONS", func(c *api.MQTTClient) string { return strconv.Itoa(c.Subscriptions) }},
	{"queued", ">QUEUED", func(c *api.MQTTClient) string { return strconv.Itoa(c.Queued) }},
	{"queued_bytes", "", func(c *api.MQTTClient) string { return strconv.Itoa(c.QueuedBytes) }},
	{"in_flight", "", func(c *api.MQTTClient) string { return strconv.Itoa(c.InFlight) }},
}

func clientState(c *api.MQTTClient) string {
	if c.Connected {
		return "connected"
	}
	return "away"
}

func keepAlive(c *api.MQTTClient) string {
	if c.KeepAlive == nil {
		return ""
	}
	return strconv.Itoa(*c.KeepAlive)
}

func optionalTime(t *api.Time) string {
	if t == nil {
		return ""
	}
	return t.String()
}

type clientsShowCmd struct {
	apiFlag
	ID   string `arg:"" help:"Client id."`
	JSON bool   `name:"json" help:"Print JSON."`
}

func (c *clientsShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		m, err := cl.MQTTClient(ctx, c.ID)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, m)
		}
		return printClient(stdout, &m)
	})
}

func printClient(w io.Writer, c *api.MQTTClient) error {
	if c.Connected {
		fmt.Fprintf(w, "%s  connected to %s since %s\n", printable(c.ID), c.Node, c.Since)
	} else {
		fmt.Fprintf(w, "%s  away, was connected to %s at %s, its session ends %s\n", printable(c.ID), c.Node, c.Since, cmp.Or(optionalTime(c.Ends), "now"))
	}
	t := newTable(w, "", "")
	t.rows = t.rows[:0] // no titles
	for _, line := range [][2]string{
		{"identity", printable(c.Identity)},
		{"address", c.Address},
		{"protocol", joined(c.Protocol, c.Transport)},
		{"keep-alive", seconds(c.KeepAlive)},
		{"session", map[bool]string{true: "outlives the connection for " + (time.Duration(c.Expiry) * time.Second).String(), false: "ends with the connection"}[c.Durable]},
		{"waiting", fmt.Sprintf("%d messages of %s that the client has not acknowledged, %d of them sent", c.Queued, size(int64(c.QueuedBytes)), c.InFlight)},
		{"lost", lostMessages(c.Lost)},
	} {
		if line[1] != "" {
			t.row("  "+line[0], line[1])
		}
	}
	if m := c.Will; m != nil {
		t.row("  will", fmt.Sprintf("%s, QoS %d, %s, %d s after the connection is lost: %s", printable(m.Topic), m.QoS,
			map[bool]string{true: "retained", false: "not retained"}[m.Retain], m.Delay, payloadExcerpt(&m.RetainedMessage)))
	}
	for _, r := range c.Refused[:min(len(c.Refused), 5)] {
		t.row("  refused", refusalText(&r))
	}
	if err := t.flush(); err != nil || len(c.Filters) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = newTable(w, "SUBSCRIPTION", ">QOS", "OPTIONS")
	for _, f := range c.Filters {
		options := ""
		for _, o := range []struct {
			set  bool
			name string
		}{{f.NoLocal, "no local"}, {f.RetainAsPublished, "retain as published"}, {f.Identifier > 0, "identifier " + strconv.Itoa(int(f.Identifier))}} {
			if o.set {
				options = joined(options, o.name)
			}
		}
		t.row(printable(f.Filter), strconv.Itoa(f.QoS), options)
	}
	return t.flush()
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
	return fmt.Sprintf("%d messages since the nodes started, too many waited: the log says what helps", *n)
}

func joined(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + ", " + b
}

type clientsDisconnectCmd struct {
	apiFlag
	ID         []string `arg:"" help:"Client ids."`
	EndSession bool     `help:"End the sessions too, of clients that are away as well: subscriptions and waiting messages are gone, as after a clean start."`
}

func (c *clientsDisconnectCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, id := range c.ID {
			do := cl.Disconnect
			if c.EndSession {
				do = cl.EndSession
			}
			d, err := do(ctx, id)
			if err != nil {
				return fmt.Errorf("disconnect %s: %w", printable(id), err)
			}
			fmt.Fprintln(stdout, printable(id), outcome(&d))
		}
		return nil
	})
}

func outcome(d *api.Disconnected) string {
	switch {
	case d.Ended && d.Connected:
		return "disconnected, its session has ended"
	case d.Ended:
		return "was away, its session has ended"
	case d.Connected:
		return "disconnected"
	}
	return "was not connected: --end-session ends its session"
}
