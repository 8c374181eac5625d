package controlcmd

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

var commandColumns = []listing.Column[v1.Command]{
	{Name: "device_id", Title: "DEVICE", Cell: func(c *v1.Command) string { return c.Device }},
	{Name: "id", Title: "ID", Cell: func(c *v1.Command) string { return c.ID }},
	{Name: "status", Title: "STATUS", Cell: func(c *v1.Command) string { return c.Status }},
	{Name: "created", Title: "CREATED", Cell: func(c *v1.Command) string { return c.Created.String() }},
	{Name: "deadline", Title: "", Cell: func(c *v1.Command) string { return c.Deadline.String() }},
	{Name: "sent", Title: "", Cell: func(c *v1.Command) string { return optionalTime(c.Sent) }},
	{Name: "acknowledged", Title: "", Cell: func(c *v1.Command) string { return optionalTime(c.Acknowledged) }},
	{Name: "updated", Title: "", Cell: func(c *v1.Command) string { return c.Updated.String() }},
	{Name: ">attempts", Title: "", Cell: func(c *v1.Command) string { return strconv.Itoa(c.Attempts) }},
	{Name: "name", Title: "", Cell: func(c *v1.Command) string { return c.Name }},
	{Name: "payload", Title: "", Cell: func(c *v1.Command) string {
		return oneLine(c.Payload) + c.Text + base64.StdEncoding.EncodeToString(c.Binary)
	}},
	{Name: "reason_code", Title: "", Cell: func(c *v1.Command) string { return c.ReasonCode }},
	{Name: "reason", Title: "", Cell: func(c *v1.Command) string { return c.Reason }},
	{Name: "result", Title: "", Cell: func(c *v1.Command) string { return oneLine(c.Result) }},
	{Name: "", Title: "COMMAND", Cell: func(c *v1.Command) string { return output.Joined(c.Name, commandPayload(c)) }},
	{Name: "", Title: "OUTCOME", Cell: commandOutcome},
}

// oneLine is JSON without its white space.
func oneLine(raw json.RawMessage) string {
	var b bytes.Buffer
	_ = json.Compact(&b, raw) // nothing stays nothing
	return b.String()
}

func commandPayload(c *v1.Command) string {
	switch {
	case len(c.Binary) > 0:
		return fmt.Sprintf("%d bytes of %s", len(c.Binary), c.ContentType)
	case c.Truncated && len(c.Payload) == 0 && c.Text == "":
		return "more than 1 KiB"
	}
	return output.Excerpt([]byte(oneLine(c.Payload) + c.Text))
}

func commandOutcome(c *v1.Command) string {
	switch {
	case len(c.Result) > 0:
		return output.Joined(c.ReasonCode, output.Excerpt([]byte(oneLine(c.Result))))
	case !c.Ended && c.ReasonCode == "" && c.Reason == "":
		return "open until " + c.Deadline.String()
	}
	return output.Joined(c.ReasonCode, output.Excerpt([]byte(c.Reason)))
}

func printCommand(w io.Writer, c *v1.Command) error {
	fmt.Fprintf(w, "%s  %s  %s\n", c.ID, c.Device, c.Status)
	sent, ended := optionalTime(c.Sent), ""
	if c.Attempts > 1 {
		sent += fmt.Sprintf(", %d attempts", c.Attempts)
	}
	if c.Ended {
		ended = c.Updated.String()
	}
	t := output.NewTable(w, "", "")
	t.Rows = t.Rows[:0] // no titles
	for _, line := range [][2]string{
		{"name", c.Name}, {"payload", commandPayload(c)}, {"topic", c.Topic},
		{"created", c.Created.String()}, {"deadline", c.Deadline.String()}, {"sent", sent}, {"acknowledged", optionalTime(c.Acknowledged)}, {"ended", ended},
		{"reason", output.Joined(c.ReasonCode, c.Reason)}, {"result", oneLine(c.Result)},
	} {
		if line[1] != "" {
			t.Row("  "+line[0], output.Printable(line[1]))
		}
	}
	return t.Flush()
}

// fleetShown is for how many devices the commands are listed below their counts.
const fleetShown = 20

func printFleetCommand(ctx context.Context, cl *client.Client, f *v1.FleetCommand) error {
	if f.Devices == 1 {
		return listing.UpTo(1, cl.Commands(ctx, client.CommandsQuery{ID: f.ID}), func(c *v1.Command) error {
			whole, err := cl.Command(ctx, c.Device, c.ID, 0)
			if err != nil {
				return err
			}
			return printCommand(output.Stdout, &whole)
		})
	}
	var counts []string
	for status := range commandstate.Status(commandstate.Statuses) {
		if n := f.Statuses[status.String()]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, status))
		}
	}
	fmt.Fprintf(output.Stdout, "%s  %d devices: %s\n", f.ID, f.Devices, strings.Join(counts, ", "))
	if f.Devices > fleetShown {
		return nil
	}
	return listing.PrintTable(output.NewTable(output.Stdout, "DEVICE", "STATUS", "OUTCOME"), false, 0, cl.Commands(ctx, client.CommandsQuery{ID: f.ID}), func(c *v1.Command) []string {
		return []string{c.Device, c.Status, output.Printable(commandOutcome(c))}
	})
}
