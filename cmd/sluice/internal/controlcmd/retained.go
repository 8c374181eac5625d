package controlcmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
)

// RetainedCmd is the command "sluice retained".
type RetainedCmd struct {
	List   retainedListCmd   `cmd:"" role:"admin" help:"List retained messages by topic."`
	Delete retainedDeleteCmd `cmd:"" role:"operator" help:"Delete retained messages; without --confirm, only list them."`
}

type retainedListCmd struct {
	connect.APIFlags
	Filter    string `arg:"" default:"#" help:"MQTT topic filter (${default}). A topic without wildcards returns its full payload."`
	Limit     int    `default:"1000" help:"Maximum number of messages; 0 for all, the default in a pipe or file."`
	NoPayload bool   `help:"Omit the payloads, which needs only the viewer role."`
	listing.FormatFlag
}

func (c *retainedListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all messages")
	}
	return c.With(func(cl *client.Client) error {
		return listing.Print(c.Selected(), "retained", c.Limit, retainedColumns, cl.Retained(ctx, c.Filter, !c.NoPayload))
	})
}

var retainedColumns = []listing.Column[v1.RetainedMessage]{
	{Name: "topic", Title: "TOPIC", Cell: func(m *v1.RetainedMessage) string { return m.Topic }},
	{Name: "qos", Title: ">QOS", Cell: func(m *v1.RetainedMessage) string { return strconv.Itoa(m.QoS) }},
	{Name: "bytes", Title: ">BYTES", Cell: func(m *v1.RetainedMessage) string { return strconv.Itoa(m.Bytes) }},
	{Name: "expires", Title: "", Cell: func(m *v1.RetainedMessage) string { return optionalTime(m.Expires) }},
	{Name: "from", Title: "FROM", Cell: func(m *v1.RetainedMessage) string { return m.From }},
	{Name: "payload_encoding", Title: "", Cell: func(m *v1.RetainedMessage) string { return m.Encoding }},
	{Name: "payload", Title: "", Cell: func(m *v1.RetainedMessage) string { return m.Payload }},
	{Name: "", Title: "PAYLOAD", Cell: payloadExcerpt},
}

func payloadExcerpt(m *v1.RetainedMessage) string {
	if m.Encoding != "" {
		return fmt.Sprintf("%d bytes of binary data", m.Bytes)
	}
	return output.Excerpt([]byte(m.Payload))
}

type retainedDeleteCmd struct {
	connect.APIFlags
	Filter  string `arg:"" help:"MQTT topic filter, such as 'old-site/#'."`
	Confirm bool   `help:"Delete the messages. Subscribers receive an empty message on each topic, as MQTT requires."`
}

func (c *retainedDeleteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.Confirm {
			n, err := progress.Working(false, "deleting retained messages", func() (int, error) { return cl.ClearRetained(ctx, c.Filter) })
			if err == nil || n > 0 {
				fmt.Fprintln(output.Stdout, n, "retained messages deleted")
			}
			return err
		}
		n := 0
		for m, err := range cl.Retained(ctx, c.Filter, false) {
			if err != nil {
				return err
			}
			if n++; n <= output.NamedMax {
				fmt.Fprintln(output.Stdout, output.Printable(m.Topic))
			}
		}
		if n > output.NamedMax {
			fmt.Fprintln(output.Stdout, "...")
		}
		if n == 0 {
			fmt.Fprintln(output.Stdout, "no retained message matches")
			return nil
		}
		fmt.Fprintln(output.Stdout, n, "retained messages match: --confirm deletes them")
		return nil
	})
}
