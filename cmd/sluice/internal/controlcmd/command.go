package controlcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// CommandCmd is the command "sluice command".
type CommandCmd struct {
	Send   commandSendCmd   `cmd:"" role:"operator" help:"Send a command to one device, or to the devices selected by --device, --group and --where."`
	List   commandListCmd   `cmd:"" role:"viewer" help:"List commands by device; --status waiting shows commands queued for offline devices."`
	Show   commandShowCmd   `cmd:"" role:"viewer" help:"Show a command's result on one device, or its progress across all devices."`
	Cancel commandCancelCmd `cmd:"" role:"operator" help:"Cancel a queued command on one device or on all devices."`
}

// commandWait is how a command is waited for, and printed.
type commandWait struct {
	Wait time.Duration `placeholder:"10s" help:"Wait up to this long for the result; exit 0 only if the command succeeded, or was delivered to a device that cannot reply."`
	JSON bool          `name:"json" help:"Print JSON."`
}

type commandSendCmd struct {
	connect.APIFlags
	Args []string `arg:"" optional:"" name:"device-and-payload" verbatim:"" help:"DEVICE (omit if flags select the devices), then PAYLOAD: JSON or any text."`

	Device []string `placeholder:"ID" help:"Send to these devices; may be repeated."`
	Group  []string `placeholder:"NAME" help:"Send to the devices of these groups; may be repeated."`
	Where  string   `placeholder:"EXPRESSION" help:"Send to the devices matching this filter, as in device list."`

	File        string         `placeholder:"FILE" help:"Read the payload from a file; - for standard input."`
	ContentType string         `placeholder:"TYPE" help:"Content type of the payload; default: application/json for JSON, otherwise text/plain or application/octet-stream."`
	Name        string         `help:"Command name, shown in lists and events. Without a payload, the device receives {\"name\":NAME}."`
	ID          string         `name:"id" help:"Idempotency key: repeating an id does not create a second command; default: generated."`
	Timeout     *time.Duration `placeholder:"DURATION" help:"Time until the command expires, at most 30d; default: 1h, or 5m for a write to a machine. It stays queued until then."`
	AtMostOnce  bool           `help:"Do not redeliver the command if the connection drops before the device acknowledges it."`
	commandWait
}

func (c *commandSendCmd) Run(ctx context.Context) error {
	fleet := v1.FleetCommandRequest{Targets: targetspec.Set{IDs: c.Device, Groups: c.Group, Where: c.Where}}
	device, args := "", c.Args
	if fleet.Targets.Empty() {
		if len(args) == 0 || args[0] == "" {
			return errors.New("no device specified: use sluice command send DEVICE PAYLOAD, or select devices with --device, --group or --where")
		}
		device, args = args[0], args[1:]
	}
	content, err := c.content(args)
	if err != nil {
		return err
	}
	r := v1.CommandRequest{ID: c.ID, Name: c.Name, CommandContent: content, AtMostOnce: c.AtMostOnce}
	if c.Timeout != nil {
		r.Timeout = c.Timeout.String()
	}
	if r.ID == "" {
		r.ID = v1.NewCommandID()
	}
	fleet.CommandRequest = r
	return c.With(func(cl *client.Client) error {
		if device == "" {
			return c.sendFleet(ctx, cl, &fleet)
		}
		sent, err := cl.SendCommand(ctx, device, r)
		if err != nil {
			return c.unsure(err, r.ID)
		}
		unknown := sent.UnknownDevice
		if c.Wait > 0 && !sent.Ended {
			if sent, err = c.awaitOne(ctx, cl, device, r.ID); err != nil {
				return fmt.Errorf("the command was sent; check its status with sluice command show %s %s: %w", device, r.ID, err)
			}
		}
		if unknown && sent.Sent == nil {
			fmt.Fprintf(output.Stderr, "device %s has no telemetry, attributes, credentials or session in this cluster: is the id right?\n", device)
		}
		return c.one(&sent)
	})
}

// unsure tells the id of a command that may have been made.
func (c *commandSendCmd) unsure(err error, id string) error {
	if answer := (*client.Error)(nil); c.ID == "" && (!errors.As(err, &answer) || answer.Status >= 500) {
		fmt.Fprintf(output.Stderr, "to retry without risking a duplicate command, add --id %s\n", id)
	}
	return err
}

func (c *commandSendCmd) content(args []string) (out v1.CommandContent, err error) {
	var payload []byte
	switch {
	case len(args) > 1:
		return out, fmt.Errorf("got %d payload arguments: put the payload in quotes, and omit DEVICE when using --device, --group or --where", len(args))
	case len(args) == 1 && c.File != "":
		return out, errors.New("specify either a payload or --file, not both")
	case len(args) == 1:
		payload = []byte(args[0])
	case c.File != "":
		if payload, err = readPayload(c.File); err != nil {
			return out, err
		}
	}
	if len(payload) == 0 && c.Name == "" {
		return out, errors.New("the command is empty: specify a payload, --file or --name")
	}
	// As text, even if it is JSON: so the device gets these very bytes. Broken JSON is refused, not taken for text.
	out.ContentType = c.ContentType
	if text := bom.UTF8(payload); c.ContentType == "application/json" || c.ContentType == "" && meantAsJSON(text) {
		out.ContentType, payload = "application/json", text
	}
	if utf8.Valid(payload) {
		out.Text = string(payload)
	} else {
		out.Binary = payload
	}
	return out, nil
}

func meantAsJSON(text []byte) bool {
	start := strings.TrimSpace(string(text))
	return json.Valid(text) || strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[")
}

func readPayload(file string) ([]byte, error) {
	in := os.Stdin
	if file != "-" {
		var err error
		if in, err = os.Open(file); err != nil {
			return nil, fmt.Errorf("read the payload: %w", err)
		}
		defer in.Close()
	}
	b, err := io.ReadAll(io.LimitReader(in, commandstate.PayloadBytesMax+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the payload: %w", err)
	case len(b) > commandstate.PayloadBytesMax:
		return nil, fmt.Errorf("the payload exceeds the limit of %d bytes: send a download URL instead", commandstate.PayloadBytesMax)
	}
	return b, nil
}

func (c *commandSendCmd) sendFleet(ctx context.Context, cl *client.Client, r *v1.FleetCommandRequest) error {
	sent, err := cl.SendFleetCommand(ctx, *r)
	if err != nil {
		return c.unsure(err, r.ID)
	}
	if sent.Unknown > 0 {
		fmt.Fprintf(output.Stderr, "%d of the devices have no telemetry, attributes, credentials or session in this cluster: are the ids right?\n", sent.Unknown)
	}
	if c.Wait > 0 {
		if sent.FleetCommand, err = c.awaitAll(ctx, cl, r.ID); err != nil {
			return fmt.Errorf("the command was sent; check its status with sluice command show %s: %w", r.ID, err)
		}
	}
	err = c.all(ctx, cl, &sent.FleetCommand, sent)
	if sent.Refused > 0 {
		err = errors.Join(fmt.Errorf("the command was not queued for %d devices; first error: %s", sent.Refused, sent.Refusals[0].Reason), err)
	}
	return err
}

func (w *commandWait) awaitOne(ctx context.Context, cl *client.Client, device, id string) (v1.Command, error) {
	defer progress.Start(w.JSON, fmt.Sprintf("waiting up to %v for the device", w.Wait)).Stop()
	return cl.Command(ctx, device, id, w.Wait)
}

func (w *commandWait) awaitAll(ctx context.Context, cl *client.Client, id string) (v1.FleetCommand, error) {
	defer progress.Start(w.JSON, fmt.Sprintf("waiting up to %v for the devices", w.Wait)).Stop()
	return cl.FleetCommand(ctx, id, w.Wait)
}

// one prints a command; after a wait it is an error unless it has succeeded.
func (w *commandWait) one(c *v1.Command) (err error) {
	if w.JSON {
		err = output.JSON(output.Stdout, c)
	} else {
		err = printCommand(output.Stdout, c)
	}
	switch {
	case err != nil || w.Wait <= 0 || c.Status == commandstate.Succeeded.String():
		return err
	case c.Ended && c.Status == commandstate.Delivered.String():
		return nil
	case c.Ended:
		return fmt.Errorf("the command ended with status %s", c.Status)
	case c.Status == commandstate.Waiting.String():
		return fmt.Errorf("the device did not receive the command within %v; it stays queued until %s, unless you run sluice command cancel %s %s", w.Wait, c.Deadline, c.Device, c.ID)
	}
	return fmt.Errorf("the command is %s and has no result after %v; check its status with sluice command show %s %s", c.Status, w.Wait, c.Device, c.ID)
}

// all is one for a fleet; whole is what --json prints.
func (w *commandWait) all(ctx context.Context, cl *client.Client, f *v1.FleetCommand, whole any) (err error) {
	if w.JSON {
		err = output.JSON(output.Stdout, whole)
	} else {
		err = printFleetCommand(ctx, cl, f)
	}
	done := f.Statuses[commandstate.Succeeded.String()]
	delivered := f.Open == 0 && done+f.Statuses[commandstate.Delivered.String()] == f.Devices
	if err == nil && w.Wait > 0 && done < f.Devices && !delivered {
		return fmt.Errorf("%d of %d devices succeeded; see sluice command list --id %s", done, f.Devices, f.ID)
	}
	return err
}

type commandListCmd struct {
	connect.APIFlags
	Device string   `arg:"" optional:"" help:"Filter by device."`
	Status []string `help:"Filter by status: open, waiting, sent, delivered, in_progress, succeeded, failed, rejected, timed_out, canceled."`
	ID     string   `name:"id" help:"Filter by command id, to show one command on all its devices."`
	Limit  int      `default:"1000" help:"Maximum number of commands; 0 for all, the default in a pipe or file."`
	listing.FormatFlag
}

func (c *commandListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all commands")
	}
	q := client.CommandsQuery{Device: c.Device, ID: c.ID, Statuses: c.Status}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, v1.CommandsLimitMax)
	}
	return c.With(func(cl *client.Client) error {
		return listing.Print(c.Selected(), "commands", c.Limit, commandColumns, cl.Commands(ctx, q))
	})
}

// commandName is a command of one device, or of all that have it.
type commandName struct {
	Args []string `arg:"" name:"device-and-id" help:"DEVICE and command ID, or just the ID for all devices."`
}

func (n *commandName) split() (device, id string, _ error) {
	switch {
	case len(n.Args) == 1 && n.Args[0] != "":
		return "", n.Args[0], nil
	case len(n.Args) == 2 && n.Args[0] != "" && n.Args[1] != "": // an empty variable of a script must not mean all devices
		return n.Args[0], n.Args[1], nil
	}
	return "", "", errors.New("specify a DEVICE and a command ID, or just the ID")
}

type commandShowCmd struct {
	connect.APIFlags
	commandName
	commandWait
}

func (c *commandShowCmd) Run(ctx context.Context) error {
	device, id, err := c.split()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if device != "" {
			one, err := c.awaitOne(ctx, cl, device, id)
			if err != nil {
				return err
			}
			return c.one(&one)
		}
		fleet, err := c.awaitAll(ctx, cl, id)
		if err != nil {
			return err
		}
		return c.all(ctx, cl, &fleet, fleet)
	})
}

type commandCancelCmd struct {
	connect.APIFlags
	commandName
	Force bool `help:"Also cancel commands already sent. They are not redelivered, but the device may still execute them."`
	JSON  bool `name:"json" help:"Print JSON."`
}

func (c *commandCancelCmd) Run(ctx context.Context) error {
	device, id, err := c.split()
	if err != nil {
		return err
	}
	show := commandWait{JSON: c.JSON}
	return c.With(func(cl *client.Client) error {
		if device != "" {
			one, err := cl.CancelCommand(ctx, device, id, c.Force)
			if err != nil {
				return err
			}
			return show.one(&one)
		}
		fleet, err := cl.CancelFleetCommand(ctx, id, c.Force)
		if err == nil {
			err = show.all(ctx, cl, &fleet, fleet)
		}
		if late := fleet.Devices - fleet.Statuses[commandstate.Canceled.String()]; err == nil && late > 0 {
			err = fmt.Errorf("not canceled on %d of %d devices: the command had already been sent or had ended", late, fleet.Devices)
		}
		return err
	})
}
