package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// SendCommand gives a device a command, and returns when the cluster has it. One without an id gets a new one, so that
// the repeats of this call make one command; to repeat the call itself after an error, set it (v1.NewCommandID).
func (c *Client) SendCommand(ctx context.Context, device string, r v1.CommandRequest) (v1.Command, error) {
	return sendCommand[v1.Command](ctx, c, commandsPath(device), &r, &r)
}

// SendFleetCommand is SendCommand for the devices that the targets select now. Some of them may be refused, which the answer says.
func (c *Client) SendFleetCommand(ctx context.Context, r v1.FleetCommandRequest) (v1.SentFleetCommand, error) {
	return sendCommand[v1.SentFleetCommand](ctx, c, commandsPath(""), &r.CommandRequest, &r)
}

func sendCommand[T any](ctx context.Context, c *Client, path string, r *v1.CommandRequest, whole any) (out T, _ error) {
	if r.ID == "" {
		r.ID = v1.NewCommandID()
	}
	var body strings.Builder
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false) // the device gets the payload as it is written here
	if err := enc.Encode(whole); err != nil {
		return out, fmt.Errorf("encode command %s: %w", r.ID, err)
	}
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {url.QueryEscape(r.ID)}}
	return ask[T](ctx, c, &call{method: http.MethodPost, path: path, header: header, body: []byte(body.String())})
}

// commandsPath is that of the commands of a device, or of all.
func commandsPath(device string, more ...string) string {
	path := "/api/v1/commands"
	if device != "" {
		path = "/api/v1/devices/" + url.PathEscape(device) + "/commands"
	}
	for _, level := range more {
		path += "/" + strings.ReplaceAll(url.PathEscape(level), ".", "%2E")
	}
	return path
}

// Command is a command of a device once it has ended, or as it is after wait. v1.ErrNotFound when there is none.
func (c *Client) Command(ctx context.Context, device, id string, wait time.Duration) (v1.Command, error) {
	return awaitCommand(ctx, c, commandsPath(device, id), wait, func(x *v1.Command) bool { return x.Ended })
}

// FleetCommand is Command for all devices that have a command of the id.
func (c *Client) FleetCommand(ctx context.Context, id string, wait time.Duration) (v1.FleetCommand, error) {
	return awaitCommand(ctx, c, commandsPath("", id), wait, func(x *v1.FleetCommand) bool { return x.Open == 0 })
}

// awaitCommand asks until the answer has ended or the time is over, also through the election of a leader.
func awaitCommand[T any](ctx context.Context, c *Client, path string, wait time.Duration, ended func(*T) bool) (T, error) {
	for until := time.Now().Add(wait); ; {
		left := min(max(time.Until(until), 0), v1.CommandWaitMax/2)
		out, err := get[T](ctx, c, path, url.Values{"wait": {left.Round(time.Millisecond).String()}})
		if err == nil && ended(&out) || err != nil && !errors.Is(err, v1.ErrUnavailable) || !time.Now().Before(until) {
			return out, err
		}
		if err := retry.Sleep(ctx, backoffMin); err != nil { // a node that stops answers at once
			return out, err
		}
	}
}

// CommandsQuery selects commands. The zero value of a field selects all.
type CommandsQuery struct {
	Device, ID string
	Statuses   []string // such as waiting or FAILED; open is all that have not ended
	Page       int      // commands per request, 0 is 10,000
}

// Commands walks commands by device, and those of one device as they were sent.
func (c *Client) Commands(ctx context.Context, q CommandsQuery) iter.Seq2[v1.Command, error] {
	return walk(func(cursor string) ([]v1.Command, string, error) {
		v := listValues(q.Page, cursor, time.Time{}, time.Time{})
		for name, text := range map[string]string{"device": q.Device, "command": q.ID, "status": strings.Join(q.Statuses, ",")} {
			if text != "" {
				v.Set(name, text)
			}
		}
		l, err := get[v1.CommandList](ctx, c, commandsPath(""), v)
		return l.Commands, l.Next, err
	})
}

// CancelCommand takes back a command that waits, so that the device never gets it. For one that has been sent the error is
// v1.ErrConflict, unless force is set: then it ends, but the device may carry it out.
func (c *Client) CancelCommand(ctx context.Context, device, id string, force bool) (v1.Command, error) {
	return ask[v1.Command](ctx, c, &call{method: http.MethodPost, path: commandsPath(device, id, "cancel"), query: forced(force)})
}

// CancelFleetCommand is CancelCommand for all devices that have a command of the id. What could not be taken back is still open in the answer.
func (c *Client) CancelFleetCommand(ctx context.Context, id string, force bool) (v1.FleetCommand, error) {
	return ask[v1.FleetCommand](ctx, c, &call{method: http.MethodPost, path: commandsPath("", id, "cancel"), query: forced(force)})
}

func forced(force bool) url.Values {
	if force {
		return url.Values{"force": {"true"}}
	}
	return nil
}
