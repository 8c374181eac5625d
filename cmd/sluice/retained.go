package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type retainedCmd struct {
	List   retainedListCmd   `cmd:"" role:"viewer" help:"List retained messages by topic."`
	Delete retainedDeleteCmd `cmd:"" role:"operator" help:"Delete retained messages; without --confirm, only say which."`
}

type retainedListCmd struct {
	apiFlag
	Filter string `arg:"" default:"#" help:"Topic filter, as in a subscription (${default}). A topic without wildcards brings its whole payload."`
	Limit  int    `default:"1000" help:"Messages at most; 0: all."`
	formatFlag
}

func (c *retainedListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("limit is negative: use 0 for all messages")
	}
	return c.with(func(cl *client.Client) error {
		return printList(c.format(), "retained", c.Limit, retainedColumns, cl.Retained(ctx, c.Filter, true))
	})
}

var retainedColumns = []column[api.RetainedMessage]{
	{"topic", "TOPIC", func(m *api.RetainedMessage) string { return m.Topic }},
	{"qos", ">QOS", func(m *api.RetainedMessage) string { return strconv.Itoa(m.QoS) }},
	{"bytes", ">BYTES", func(m *api.RetainedMessage) string { return strconv.Itoa(m.Bytes) }},
	{"expires", "", func(m *api.RetainedMessage) string { return optionalTime(m.Expires) }},
	{"from", "FROM", func(m *api.RetainedMessage) string { return m.From }},
	{"payload_encoding", "", func(m *api.RetainedMessage) string { return m.Encoding }},
	{"payload", "", func(m *api.RetainedMessage) string { return m.Payload }},
	{"", "PAYLOAD", payloadExcerpt},
}

func payloadExcerpt(m *api.RetainedMessage) string {
	if m.Encoding != "" {
		return fmt.Sprintf("%d bytes that are not text", m.Bytes)
	}
	return excerpt([]byte(m.Payload))
}

type retainedDeleteCmd struct {
	apiFlag
	Filter  string `arg:"" help:"Topic filter, as in a subscription: 'old-site/#'."`
	Confirm bool   `help:"Delete them. Subscribers get an empty message on each topic, as the standard wants it."`
}

// namedMax is how many topics are named before they are deleted.
const namedMax = 10

func (c *retainedDeleteCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if c.Confirm {
			n, err := working(false, "deleting retained messages", func() (int, error) { return cl.ClearRetained(ctx, c.Filter) })
			if err == nil || n > 0 {
				fmt.Fprintln(stdout, n, "retained messages deleted")
			}
			return err
		}
		n := 0
		for m, err := range cl.Retained(ctx, c.Filter, false) {
			if err != nil {
				return err
			}
			if n++; n <= namedMax {
				fmt.Fprintln(stdout, printable(m.Topic))
			}
		}
		if n > namedMax {
			fmt.Fprintln(stdout, "...")
		}
		if n == 0 {
			fmt.Fprintln(stdout, "no retained message matches")
			return nil
		}
		fmt.Fprintln(stdout, n, "retained messages match: --confirm deletes them")
		return nil
	})
}
