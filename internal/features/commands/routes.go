package commands

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

type routes struct {
	*httpapi.Server
	service Commands
}

// AddRoutes adds the routes of commands to a server.
func AddRoutes(server *httpapi.Server, service Commands) {
	s := &routes{Server: server, service: datedCommands{service}}
	s.commandRoutes()

	ofDevice := httpapi.Access{Action: rbac.PermitCommands, Confine: httpapi.ByPath}
	s.Admit(httpapi.Access{Action: rbac.PermitCommands, Confine: httpapi.ByPath, History: true}, "GET", httpapi.DevicePath+"/commands", httpapi.DevicePath+"/commands/{command}")
	s.Admit(ofDevice, "POST", httpapi.DevicePath+"/commands", httpapi.DevicePath+"/commands/{command}/cancel")
	s.Admit(httpapi.Access{Action: rbac.PermitCommands, Confine: httpapi.ByDeviceParam}, "GET", "/api/v1/commands")
	ofFleet := httpapi.Access{Action: rbac.PermitCommands}
	s.Admit(ofFleet, "GET", "/api/v1/commands/{command}")
	s.Admit(ofFleet, "POST", "/api/v1/commands", "/api/v1/commands/{command}/cancel")
}

// Commands are the commands to the devices of the whole cluster. It is implemented by *commands.Service of the package at the
// top of the tree. After an error the outcome is not known, and every call may be repeated.
type Commands interface {
	// Send returns the command of the id that the device has afterwards, nil if it has none.
	Send(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, device string) (commandstate.Outcome, *commandstate.Command, error)
	// SendAll returns the devices that the set selects, and the outcome of each.
	SendAll(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, set targetspec.Set) ([]string, []commandstate.Outcome, error)
	List(ctx context.Context, q commandstate.Selection) ([]*commandstate.Command, error)
	// Cancel returns the command as it is afterwards, nil if there is none.
	Cancel(ctx context.Context, device, id string, force bool) (*commandstate.Command, error)
	CancelAll(ctx context.Context, id string, force bool) error
	// CountFinal counts the commands of an ID by status, and also returns the number that have ended as delivered.
	CountFinal(ctx context.Context, id string) (commandstate.Counts, int, error)
}

// Limits of the routes of commands.
const (
	commandBodyBytesMax = 6*commandstate.PayloadBytesMax + httpapi.ControlBodyBytesMax // a text of which every byte is escaped
	fleetBodyBytesMax   = commandBodyBytesMax + 132*targets.IDsMax
	refusalsNamed       = 100

	// A request that waits asks the shards after a quarter of the time that it has waited, within these bounds.
	pollMin, pollMax = 2 * time.Millisecond, 250 * time.Millisecond

	cursorCommand = 14
)

func (s *routes) commandRoutes() {
	const one, all = "/api/v1/devices/{id}/commands", "/api/v1/commands"
	device, command := httpapi.PathParam("id", "device"), httpapi.PathParam("command", "command id")
	wait := httpapi.QueryParam("wait", "wait up to this long for the command to finish, such as 10s; at most 50s", httpapi.StringSchema())
	force := httpapi.QueryParam("force", "also cancel a command that was already sent; it is not resent, but the device may still execute it", &huma.Schema{Type: huma.TypeBoolean})
	key := &huma.Param{Name: "Idempotency-Key", In: "header", Description: "used to derive the command id if none is given", Schema: httpapi.StringSchema()}
	listing := append(httpapi.PageParams(v1.CommandsLimitMax), httpapi.QueryParam("status", "comma-separated statuses; open matches all unfinished commands", httpapi.StringSchema()))

	sending(s, huma.Operation{
		OperationID: "send-command", Method: http.MethodPost, Path: one, Summary: "Send a command to a device, queuing it while the device is offline",
		Description: "Returns 201 for a new command, or 200 if it already exists.", Parameters: []*huma.Param{device, wait, key}, MaxBodyBytes: commandBodyBytesMax,
	}, s.sendCommand)
	sending(s, huma.Operation{
		OperationID: "send-fleet-command", Method: http.MethodPost, Path: all, Summary: "Send a command to devices selected by id, group or filter expression",
		Description: "Resending with the same id reaches only devices that do not have the command yet. Returns 200 if there are none.", Parameters: []*huma.Param{wait, key}, MaxBodyBytes: fleetBodyBytesMax,
	}, s.sendFleetCommand)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-commands", Method: http.MethodGet, Path: one, Summary: "List a device's commands in the order sent",
		Parameters: append(slices.Clone(listing), device), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.CommandList, error) {
		return s.listCommands(ctx, p, commandstate.Selection{Device: p.PathDevice()})
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "commands", Method: http.MethodGet, Path: all, Summary: "List commands by device; status=waiting selects commands queued for offline devices",
		Parameters: append(slices.Clone(listing), httpapi.DeviceParam(), httpapi.QueryParam("command", "filter by command id", httpapi.StringSchema())), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.CommandList, error) {
		q := commandstate.Selection{Device: p.Device()}
		if id := p.Query.Get("command"); id != "" {
			q.ID = parseCommandID(p, id)
		}
		return s.listCommands(ctx, p, q)
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "command", Method: http.MethodGet, Path: one + "/{command}", Summary: "Get a command with its status and result",
		Parameters: []*huma.Param{device, command, wait}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.Command, error) {
		dev := p.PathDevice()
		id := parseCommandID(p, p.Path("command"))
		wait := parseCommandWait(p)
		if err := p.Err(); err != nil {
			return v1.Command{}, err
		}
		return s.awaitCommand(ctx, dev, id, wait)
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "fleet-command", Method: http.MethodGet, Path: all + "/{command}", Summary: "Get a command's progress across devices",
		Parameters: []*huma.Param{command, wait}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.FleetCommand, error) {
		id, wait := parseCommandID(p, p.Path("command")), parseCommandWait(p)
		if err := p.Err(); err != nil {
			return v1.FleetCommand{}, err
		}
		return s.knownFleetCommand(ctx, id, wait)
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "cancel-command", Method: http.MethodPost, Path: one + "/{command}/cancel", Summary: "Cancel a queued command; returns 409 if it was already sent",
		Parameters: []*huma.Param{device, command, force}, DefaultStatus: http.StatusOK,
	}, s.cancelCommand)
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "cancel-fleet-command", Method: http.MethodPost, Path: all + "/{command}/cancel", Summary: "Cancel a command on all devices where it is still queued",
		Parameters: []*huma.Param{command, force}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.FleetCommand, error) {
		id, force := parseCommandID(p, p.Path("command")), p.Boolean("force")
		if err := p.Err(); err != nil {
			return v1.FleetCommand{}, err
		}
		if err := s.service.CancelAll(ctx, id, force != nil && *force); err != nil {
			return v1.FleetCommand{}, err
		}
		return s.knownFleetCommand(ctx, id, 0)
	})
}

// commandInput is a request with parameters and a body.
type commandInput[B any] struct {
	httpapi.Params
	Body B
}

// sending adds a route that makes commands, or finds that they are there.
func sending[In, Out any](s *routes, op huma.Operation, handle func(context.Context, *httpapi.Params, *In) (out Out, created bool, err error)) {
	op.DefaultStatus = http.StatusCreated
	huma.Register(s.API, s.Operation(rbac.Operator, op), func(ctx context.Context, in *commandInput[In]) (*httpapi.Output[Out], error) {
		body, created, err := handle(ctx, &in.Params, &in.Body)
		switch {
		case err != nil:
			return nil, s.Problem(ctx, err)
		case created:
			return &httpapi.Output[Out]{Status: http.StatusCreated, Body: body}, nil
		}
		return &httpapi.Output[Out]{Status: http.StatusOK, Body: body}, nil
	})
}

func parseCommandID(p *httpapi.Params, id string) string {
	if !commandstate.ValidName(id) {
		p.Problemf("invalid command id %.80q: use %s", id, commandstate.NameRule)
	}
	return id
}

func parseCommandWait(p *httpapi.Params) time.Duration {
	text := p.Query.Get("wait")
	if text == "" {
		return 0
	}
	wait, err := duration.Parse(text)
	if err != nil || wait < 0 || wait > v1.CommandWaitMax {
		p.Problemf("invalid wait %q: use 0s to %v, and poll again if the command is still open", text, v1.CommandWaitMax)
	}
	return wait
}

// refusedCommand says why a device has not got a command.
func refusedCommand(o commandstate.Outcome, device, id string) *v1.Problem {
	switch o {
	case commandstate.Different:
		return httpapi.Problemf(http.StatusConflict, "device %s already has a different command with id %s: use a new id, or resend the identical command", device, id)
	case commandstate.QueueFull:
		return httpapi.Problemf(http.StatusConflict, "device %s has %d unfinished commands: cancel some, or wait for them to time out", device, commandstate.OpenMax)
	case commandstate.NoMemory:
		return httpapi.Problemf(http.StatusInsufficientStorage, "cannot queue a command for device %s: the cluster is near its memory limit (see sluice status)", device)
	case commandstate.Retired:
		return httpapi.Problemf(http.StatusConflict, "device %s is retired", device)
	}
	p := httpapi.Problemf(http.StatusInsufficientStorage, "the shard of device %s holds %d MiB of commands that are open or finished in the last %.0f minutes: cancel some, or retry later",
		device, commandstate.BytesMax>>20, commandstate.KeepMin.Minutes())
	p.RetryAfter = time.Minute
	return p
}

// uncertain adds to an error what makes it harmless to try again.
func uncertain(err error, id string) error {
	if p, _ := httpapi.ProblemOf(err); p.Status != http.StatusServiceUnavailable {
		return err
	}
	return &apitype.UnavailableError{Reason: fmt.Sprintf("command %s may have been created; retrying with the same id does not create a duplicate", id), Err: err}
}

func (s *routes) sendCommand(ctx context.Context, p *httpapi.Params, r *v1.CommandRequest) (out v1.Command, created bool, _ error) {
	dev, wait := p.PathDevice(), parseCommandWait(p)
	spec, timeout := commandSpec(r, p)
	if err := p.Err(); err != nil {
		return out, false, err
	}
	httpapi.AuditDetails(ctx, commandDetails(spec, timeout))
	outcome, c, err := s.service.Send(ctx, spec, timeout, dev)
	switch {
	case err != nil:
		return out, false, uncertain(err, spec.ID)
	case outcome.Refused():
		return out, false, refusedCommand(outcome, dev, spec.ID)
	}
	out = describeCommand(c)
	if wait > 0 && !c.Ended() {
		if later, err := s.awaitCommand(ctx, dev, spec.ID, wait); err == nil { // otherwise it has been sent all the same
			out = later
		}
	}
	out.UnknownDevice = outcome == commandstate.Unknown && out.Status == commandstate.Waiting.String()
	return out, outcome != commandstate.Repeated, nil
}

func (s *routes) sendFleetCommand(ctx context.Context, p *httpapi.Params, r *v1.FleetCommandRequest) (out v1.SentFleetCommand, created bool, _ error) {
	wait := parseCommandWait(p)
	spec, timeout := commandSpec(&r.CommandRequest, p)
	if err := targets.Check(&r.Targets); err != nil {
		p.Problemf("targets: %s", httpapi.WithoutKind(err, v1.ErrInvalid))
	}
	if err := p.Err(); err != nil {
		return out, false, err
	}
	details := commandDetails(spec, timeout)
	details["targets"] = r.Targets.String()
	httpapi.AuditDetails(ctx, details)
	devices, outcomes, err := s.service.SendAll(ctx, spec, timeout, r.Targets)
	switch {
	case err != nil:
		return out, false, uncertain(err, spec.ID)
	case len(devices) == 0:
		return out, false, httpapi.Problemf(http.StatusNotFound, "no devices match %s; nothing was sent", r.Targets)
	}
	addSent(&out, spec.ID, devices, outcomes)
	if out.Refused == len(devices) {
		return out, false, refusedCommand(outcomes[0], devices[0], spec.ID)
	}
	if out.FleetCommand, err = s.awaitFleetCommand(ctx, spec.ID, wait); err != nil {
		return out, false, uncertain(err, spec.ID)
	}
	return out, out.Created > 0, nil
}

// poll calls look until that is done or fails, the time is over, or the node stops.
func (s *routes) poll(ctx context.Context, wait time.Duration, look func() (done bool, err error)) error {
	for began := time.Now(); ; {
		done, err := look()
		waited := time.Since(began)
		if done || err != nil || waited >= wait || s.IsClosing() {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(max(waited/4, pollMin), pollMax, wait-waited)):
		}
	}
}

func noCommand(device, id string) error {
	return httpapi.Problemf(http.StatusNotFound, "device %s has no command %s; finished commands are kept for %.0f days", device, id, commandstate.KeepFor.Hours()/24)
}

func (s *routes) awaitCommand(ctx context.Context, device, id string, wait time.Duration) (out v1.Command, err error) {
	err = s.poll(ctx, wait, func() (bool, error) {
		list, err := s.service.List(ctx, commandstate.Selection{Device: device, ID: id, Limit: 1})
		switch {
		case err != nil:
			return false, err
		case len(list) == 0:
			return false, noCommand(device, id)
		}
		out = describeCommand(list[0])
		return out.Ended, nil
	})
	return out, err
}

func (s *routes) awaitFleetCommand(ctx context.Context, id string, wait time.Duration) (out v1.FleetCommand, err error) {
	err = s.poll(ctx, wait, func() (bool, error) {
		counts, final, err := s.service.CountFinal(ctx, id)
		out = describeFleetCommand(id, &counts)
		out.Open -= final
		return out.Open == 0, err
	})
	return out, err
}

func (s *routes) knownFleetCommand(ctx context.Context, id string, wait time.Duration) (v1.FleetCommand, error) {
	out, err := s.awaitFleetCommand(ctx, id, wait)
	if err == nil && out.Devices == 0 {
		err = httpapi.Problemf(http.StatusNotFound, "command %s not found on any device; finished commands are kept for %.0f days", id, commandstate.KeepFor.Hours()/24)
	}
	return out, err
}

func (s *routes) cancelCommand(ctx context.Context, p *httpapi.Params) (v1.Command, error) {
	dev := p.PathDevice()
	id := parseCommandID(p, p.Path("command"))
	force := p.Boolean("force")
	if err := p.Err(); err != nil {
		return v1.Command{}, err
	}
	c, err := s.service.Cancel(ctx, dev, id, force != nil && *force)
	switch {
	case err != nil:
		return v1.Command{}, err
	case c == nil:
		return v1.Command{}, noCommand(dev, id)
	case c.Status == commandstate.Canceled:
		return describeCommand(c), nil
	case c.Ended():
		return v1.Command{}, httpapi.Problemf(http.StatusConflict, "command %s already finished with status %s: nothing to cancel", id, c.Status)
	}
	return v1.Command{}, httpapi.Problemf(http.StatusConflict, "command %s is %s and cannot be recalled: force cancels it in the cluster, but the device may still execute it", id, c.Status)
}

func (s *routes) listCommands(ctx context.Context, p *httpapi.Params, q commandstate.Selection) (list v1.CommandList, _ error) {
	for name := range strings.FieldsFuncSeq(p.Query.Get("status"), func(c rune) bool { return c == ',' }) {
		if status, ok := commandstate.ParseStatus(name); ok {
			q.Statuses |= 1 << status
		} else if q.Statuses |= commandstate.Open; !strings.EqualFold(name, "open") {
			p.Problemf("unknown status %q: use open, waiting, sent, delivered, in_progress, succeeded, failed, rejected, timed_out or canceled", name)
		}
	}
	scope := q.Device + " " + q.ID
	if text := p.Query.Get("cursor"); text != "" {
		if b, err := httpapi.DecodeCursor(cursorCommand, scope, text); err != nil || len(b) < 8 {
			p.Problemf("%v", httpapi.InvalidCursor(text))
		} else {
			q.AfterSeq, q.AfterDevice = binary.LittleEndian.Uint64(b), string(b[8:])
		}
	}
	limit := p.Limit(v1.CommandsLimitMax)
	q.Limit = limit + 1
	found, next, err := httpapi.ListPage(ctx, s.Server, p, limit, q, s.service.List, func(c **commandstate.Command) string {
		return httpapi.EncodeCursor(cursorCommand, scope, append(binary.LittleEndian.AppendUint64(nil, (*c).Seq), (*c).Device...))
	})
	list.Commands, list.Next = make([]v1.Command, len(found)), next
	for i, c := range found {
		list.Commands[i] = describeCommand(c)
	}
	return list, err
}
