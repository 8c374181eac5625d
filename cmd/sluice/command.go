package main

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

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/device/commands"
	"github.com/sluice-iot/sluice/device/targets"
	"github.com/sluice-iot/sluice/internal/bom"
)

type commandCmd struct {
	Send   commandSendCmd   `cmd:"" role:"operator" help:"Send a command to a device, or to those that --device, --group and --where select."`
	List   commandListCmd   `cmd:"" role:"viewer" help:"List commands by device; --status waiting shows what waits for devices that are away."`
	Show   commandShowCmd   `cmd:"" role:"viewer" help:"Show a command of a device with its result, or how far all devices have come with it."`
	Cancel commandCancelCmd `cmd:"" role:"operator" help:"Take back a command that waits, from one device or from all."`
}

// commandWait is how a command is waited for, and printed.
type commandWait struct {
	Wait time.Duration `placeholder:"10s" help:"Wait so long for the result; the exit code is 0 only if it has succeeded."`
	JSON bool          `name:"json" help:"Print JSON."`
}

type commandSendCmd struct {
	apiFlag
	Args []string `arg:"" optional:"" name:"device-and-payload" help:"DEVICE, unless flags select devices; then PAYLOAD: JSON or any text."`

	Device []string `placeholder:"ID" help:"Send to these devices; may be repeated."`
	Group  []string `placeholder:"NAME" help:"Send to the devices of these groups; may be repeated."`
	Where  string   `placeholder:"EXPRESSION" help:"Send to the devices that this selects, as in device list."`

	File        string        `placeholder:"FILE" help:"Take the payload from a file, - for standard input."`
	ContentType string        `placeholder:"TYPE" help:"Of the payload; default: application/json if it is JSON, else text/plain or application/octet-stream."`
	Name        string        `help:"What kind of command it is, for lists and events. Without a payload the device gets {\"name\":NAME}."`
	ID          string        `name:"id" help:"A device gets one command of an id, however often it is sent; default: a new one."`
	Timeout     time.Duration `default:"1h" help:"The deadline, from now (${default}; 30d at most). Until then it waits for a device that is away."`
	AtMostOnce  bool          `help:"Do not send it again when the connection ends before the device has acknowledged it."`
	commandWait
}

func (c *commandSendCmd) Run(ctx context.Context) error {
	fleet := api.FleetCommandRequest{Targets: targets.Set{IDs: c.Device, Groups: c.Group, Where: c.Where}}
	device, args := "", c.Args
	if fleet.Targets.Empty() {
		if len(args) == 0 || args[0] == "" {
			return errors.New("no device is named: use sluice command send DEVICE PAYLOAD, or select devices with --device, --group or --where")
		}
		device, args = args[0], args[1:]
	}
	content, err := c.content(args)
	if err != nil {
		return err
	}
	r := api.CommandRequest{ID: c.ID, Name: c.Name, CommandContent: content, Timeout: c.Timeout.String(), AtMostOnce: c.AtMostOnce}
	if r.ID == "" {
		r.ID = api.NewCommandID()
	}
	fleet.CommandRequest = r
	return c.with(func(cl *client.Client) error {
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
				return fmt.Errorf("the command is sent, and sluice command show %s %s tells what became of it: %w", device, r.ID, err)
			}
		}
		if unknown && sent.Sent == nil {
			fmt.Fprintf(stderr, "device %s has no telemetry, attributes, credentials or session of its name here: is the id right?\n", device)
		}
		return c.one(&sent)
	})
}

// unsure tells the id of a command that may have been made.
func (c *commandSendCmd) unsure(err error, id string) error {
	if answer := (*client.Error)(nil); c.ID == "" && (!errors.As(err, &answer) || answer.Status >= 500) {
		fmt.Fprintf(stderr, "to try again without the risk of a second command, add --id %s\n", id)
	}
	return err
}

func (c *commandSendCmd) content(args []string) (out api.CommandContent, err error) {
	var payload []byte
	switch {
	case len(args) > 1:
		return out, fmt.Errorf("%d arguments are left for the payload: put it in quotes; with --device, --group or --where no DEVICE stands before it", len(args))
	case len(args) == 1 && c.File != "":
		return out, errors.New("there is a payload and --file: use one of them")
	case len(args) == 1:
		payload = []byte(args[0])
	case c.File != "":
		if payload, err = readPayload(c.File); err != nil {
			return out, err
		}
	}
	if len(payload) == 0 && c.Name == "" {
		return out, errors.New("the command is empty: give it a payload, --file or --name")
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
	b, err := io.ReadAll(io.LimitReader(in, commands.PayloadBytesMax+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the payload: %w", err)
	case len(b) > commands.PayloadBytesMax:
		return nil, fmt.Errorf("the payload has more than the %d bytes that a command may have: send where to fetch it", commands.PayloadBytesMax)
	}
	return b, nil
}

func (c *commandSendCmd) sendFleet(ctx context.Context, cl *client.Client, r *api.FleetCommandRequest) error {
	sent, err := cl.SendFleetCommand(ctx, *r)
	if err != nil {
		return c.unsure(err, r.ID)
	}
	if sent.Unknown > 0 {
		fmt.Fprintf(stderr, "%d of the devices have no telemetry, attributes, credentials or session of their name here: are the ids right?\n", sent.Unknown)
	}
	if c.Wait > 0 {
		if sent.FleetCommand, err = c.awaitAll(ctx, cl, r.ID); err != nil {
			return fmt.Errorf("the command is sent, and sluice command show %s tells what became of it: %w", r.ID, err)
		}
	}
	err = c.all(ctx, cl, &sent.FleetCommand, sent)
	if sent.Refused > 0 {
		err = errors.Join(fmt.Errorf("%d devices have not got it, the first because %s", sent.Refused, sent.Refusals[0].Reason), err)
	}
	return err
}

func (w *commandWait) awaitOne(ctx context.Context, cl *client.Client, device, id string) (api.Command, error) {
	defer startProgress(w.JSON, fmt.Sprintf("waiting up to %v for the device", w.Wait)).stop()
	return cl.Command(ctx, device, id, w.Wait)
}

func (w *commandWait) awaitAll(ctx context.Context, cl *client.Client, id string) (api.FleetCommand, error) {
	defer startProgress(w.JSON, fmt.Sprintf("waiting up to %v for the devices", w.Wait)).stop()
	return cl.FleetCommand(ctx, id, w.Wait)
}

// one prints a command; after a wait it is an error unless it has succeeded.
func (w *commandWait) one(c *api.Command) (err error) {
	if w.JSON {
		err = printJSON(stdout, c)
	} else {
		err = printCommand(stdout, c)
	}
	switch {
	case err != nil || w.Wait <= 0 || c.Status == commands.Succeeded.String():
		return err
	case c.Ended:
		return fmt.Errorf("the command has ended as %s", c.Status)
	case c.Status == commands.Waiting.String():
		return fmt.Errorf("the device has not taken the command within %v; it waits until %s, unless sluice command cancel %s %s takes it back", w.Wait, c.Deadline, c.Device, c.ID)
	}
	return fmt.Errorf("the command is %s and has no result after %v; sluice command show %s %s tells what becomes of it", c.Status, w.Wait, c.Device, c.ID)
}

// all is one for a fleet; whole is what --json prints.
func (w *commandWait) all(ctx context.Context, cl *client.Client, f *api.FleetCommand, whole any) (err error) {
	if w.JSON {
		err = printJSON(stdout, whole)
	} else {
		err = printFleetCommand(ctx, cl, f)
	}
	if done := f.Statuses[commands.Succeeded.String()]; err == nil && w.Wait > 0 && done < f.Devices {
		return fmt.Errorf("%d of %d devices have succeeded; sluice command list --id %s shows each", done, f.Devices, f.ID)
	}
	return err
}

type commandListCmd struct {
	apiFlag
	Device string   `arg:"" optional:"" help:"Only those of this device."`
	Status []string `help:"Only these: open, waiting, sent, delivered, in_progress, succeeded, failed, rejected, timed_out, canceled."`
	ID     string   `name:"id" help:"Only those with this id: one command, on all of its devices."`
	Limit  int      `default:"1000" help:"Commands at most; 0: all."`
	formatFlag
}

func (c *commandListCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("limit is negative: use 0 for all commands")
	}
	q := client.CommandsQuery{Device: c.Device, ID: c.ID, Statuses: c.Status}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, api.CommandsLimitMax)
	}
	return c.with(func(cl *client.Client) error {
		return printList(c.format(), "commands", c.Limit, commandColumns, cl.Commands(ctx, q))
	})
}

// commandName is a command of one device, or of all that have it.
type commandName struct {
	Args []string `arg:"" name:"device-and-id" help:"DEVICE and the ID of the command, or the ID alone for all devices that have it."`
}

func (n *commandName) split() (device, id string, _ error) {
	switch {
	case len(n.Args) == 1 && n.Args[0] != "":
		return "", n.Args[0], nil
	case len(n.Args) == 2 && n.Args[0] != "" && n.Args[1] != "": // an empty variable of a script must not mean all devices
		return n.Args[0], n.Args[1], nil
	}
	return "", "", errors.New("name a DEVICE and the ID of a command, or the ID alone")
}

type commandShowCmd struct {
	apiFlag
	commandName
	commandWait
}

func (c *commandShowCmd) Run(ctx context.Context) error {
	device, id, err := c.split()
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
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
	apiFlag
	commandName
	Force bool `help:"End it also where it has been sent: it is not sent again, but the device may carry it out."`
	JSON  bool `name:"json" help:"Print JSON."`
}

func (c *commandCancelCmd) Run(ctx context.Context) error {
	device, id, err := c.split()
	if err != nil {
		return err
	}
	show := commandWait{JSON: c.JSON}
	return c.with(func(cl *client.Client) error {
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
		if late := fleet.Devices - fleet.Statuses[commands.Canceled.String()]; err == nil && late > 0 {
			err = fmt.Errorf("for %d of %d devices it had been sent or had ended, and is not taken back", late, fleet.Devices)
		}
		return err
	})
}
