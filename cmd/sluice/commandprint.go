package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/device/commands"
)

var commandColumns = []column[api.Command]{
	{"device_id", "DEVICE", func(c *api.Command) string { return c.Device }},
	{"id", "ID", func(c *api.Command) string { return c.ID }},
	{"status", "STATUS", func(c *api.Command) string { return c.Status }},
	{"created", "CREATED", func(c *api.Command) string { return c.Created.String() }},
	{"deadline", "", func(c *api.Command) string { return c.Deadline.String() }},
	{"sent", "", func(c *api.Command) string { return optionalTime(c.Sent) }},
	{"acknowledged", "", func(c *api.Command) string { return optionalTime(c.Acknowledged) }},
	{"updated", "", func(c *api.Command) string { return c.Updated.String() }},
	{">attempts", "", func(c *api.Command) string { return strconv.Itoa(c.Attempts) }},
	{"name", "", func(c *api.Command) string { return c.Name }},
	{"payload", "", func(c *api.Command) string {
		return oneLine(c.Payload) + c.Text + base64.StdEncoding.EncodeToString(c.Binary)
	}},
	{"reason_code", "", func(c *api.Command) string { return c.ReasonCode }},
	{"reason", "", func(c *api.Command) string { return c.Reason }},
	{"result", "", func(c *api.Command) string { return oneLine(c.Result) }},
	{"", "COMMAND", func(c *api.Command) string { return joined(c.Name, commandPayload(c)) }},
	{"", "OUTCOME", commandOutcome},
}

// oneLine is JSON without its white space.
func oneLine(raw json.RawMessage) string {
	var b bytes.Buffer
	_ = json.Compact(&b, raw) // nothing stays nothing
	return b.String()
}

func commandPayload(c *api.Command) string {
	switch {
	case len(c.Binary) > 0:
		return fmt.Sprintf("%d bytes of %s", len(c.Binary), c.ContentType)
	case c.Truncated && len(c.Payload) == 0 && c.Text == "":
		return "more than 1 KiB"
	}
	return excerpt([]byte(oneLine(c.Payload) + c.Text))
}

func commandOutcome(c *api.Command) string {
	switch {
	case len(c.Result) > 0:
		return joined(c.ReasonCode, excerpt([]byte(oneLine(c.Result))))
	case !c.Ended && c.ReasonCode == "" && c.Reason == "":
		return "open until " + c.Deadline.String()
	}
	return joined(c.ReasonCode, excerpt([]byte(c.Reason)))
}

func printCommand(w io.Writer, c *api.Command) error {
	fmt.Fprintf(w, "%s  %s  %s\n", c.ID, c.Device, c.Status)
	sent, ended := optionalTime(c.Sent), ""
	if c.Attempts > 1 {
		sent += fmt.Sprintf(", %d times in all", c.Attempts)
	}
	if c.Ended {
		ended = c.Updated.String()
	}
	t := newTable(w, "", "")
	t.rows = t.rows[:0] // no titles
	for _, line := range [][2]string{
		{"name", c.Name}, {"payload", commandPayload(c)}, {"topic", c.Topic},
		{"created", c.Created.String()}, {"deadline", c.Deadline.String()}, {"sent", sent}, {"acknowledged", optionalTime(c.Acknowledged)}, {"ended", ended},
		{"reason", joined(c.ReasonCode, c.Reason)}, {"result", oneLine(c.Result)},
	} {
		if line[1] != "" {
			t.row("  "+line[0], printable(line[1]))
		}
	}
	return t.flush()
}

// fleetShown is for how many devices the commands are listed below their counts.
const fleetShown = 20

func printFleetCommand(ctx context.Context, cl *client.Client, f *api.FleetCommand) error {
	if f.Devices == 1 {
		return upTo(1, cl.Commands(ctx, client.CommandsQuery{ID: f.ID}), func(c *api.Command) error {
			whole, err := cl.Command(ctx, c.Device, c.ID, 0)
			if err != nil {
				return err
			}
			return printCommand(stdout, &whole)
		})
	}
	var counts []string
	for status := range commands.Status(commands.Statuses) {
		if n := f.Statuses[status.String()]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, status))
		}
	}
	fmt.Fprintf(stdout, "%s  %d devices: %s\n", f.ID, f.Devices, strings.Join(counts, ", "))
	if f.Devices > fleetShown {
		return nil
	}
	return printTable(newTable(stdout, "DEVICE", "STATUS", "OUTCOME"), false, 0, cl.Commands(ctx, client.CommandsQuery{ID: f.ID}), func(c *api.Command) []string {
		return []string{c.Device, c.Status, printable(commandOutcome(c))}
	})
}
