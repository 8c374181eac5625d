package server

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
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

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
	commandBodyBytesMax = 6*commandstate.PayloadBytesMax + controlBodyBytesMax // a text of which every byte is escaped
	fleetBodyBytesMax   = commandBodyBytesMax + 132*targets.IDsMax
	refusalsNamed       = 100

	// A request that waits asks the shards after a quarter of the time that it has waited, within these bounds.
	pollMin, pollMax = 2 * time.Millisecond, 250 * time.Millisecond

	cursorCommand = 14
)

func (s *Server) commandRoutes() {
	if s.backend.Commands == nil {
		return
	}
	const one, all = "/api/v1/devices/{id}/commands", "/api/v1/commands"
	device, command := pathParam("id", "device"), pathParam("command", "command id")
	wait := queryParam("wait", "wait up to this long for the command to finish, such as 10s; at most 50s", stringSchema())
	force := queryParam("force", "also cancel a command that was already sent; it is not resent, but the device may still execute it", &huma.Schema{Type: huma.TypeBoolean})
	key := &huma.Param{Name: "Idempotency-Key", In: "header", Description: "used to derive the command id if none is given", Schema: stringSchema()}
	listing := append(pageParams(v1.CommandsLimitMax), queryParam("status", "comma-separated statuses; open matches all unfinished commands", stringSchema()))

	sending(s, huma.Operation{
		OperationID: "send-command", Method: http.MethodPost, Path: one, Summary: "Send a command to a device, queuing it while the device is offline",
		Description: "Returns 201 for a new command, or 200 if it already exists.", Parameters: []*huma.Param{device, wait, key}, MaxBodyBytes: commandBodyBytesMax,
	}, s.sendCommand)
	sending(s, huma.Operation{
		OperationID: "send-fleet-command", Method: http.MethodPost, Path: all, Summary: "Send a command to devices selected by id, group or filter expression",
		Description: "Resending with the same id reaches only devices that do not have the command yet. Returns 200 if there are none.", Parameters: []*huma.Param{wait, key}, MaxBodyBytes: fleetBodyBytesMax,
	}, s.sendFleetCommand)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-commands", Method: http.MethodGet, Path: one, Summary: "List a device's commands in the order sent",
		Parameters: append(slices.Clone(listing), device), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.CommandList, error) {
		return s.listCommands(ctx, p, commandstate.Selection{Device: p.pathDevice()})
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "commands", Method: http.MethodGet, Path: all, Summary: "List commands by device; status=waiting selects commands queued for offline devices",
		Parameters: append(slices.Clone(listing), deviceParam(), queryParam("command", "filter by command id", stringSchema())), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.CommandList, error) {
		q := commandstate.Selection{Device: p.device()}
		if id := p.query.Get("command"); id != "" {
			q.ID = p.commandID(id)
		}
		return s.listCommands(ctx, p, q)
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "command", Method: http.MethodGet, Path: one + "/{command}", Summary: "Get a command with its status and result",
		Parameters: []*huma.Param{device, command, wait}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.Command, error) {
		dev, id, wait := p.pathDevice(), p.commandID(p.path("command")), p.commandWait()
		if err := p.err(); err != nil {
			return v1.Command{}, err
		}
		return s.awaitCommand(ctx, dev, id, wait)
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "fleet-command", Method: http.MethodGet, Path: all + "/{command}", Summary: "Get a command's progress across devices",
		Parameters: []*huma.Param{command, wait}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.FleetCommand, error) {
		id, wait := p.commandID(p.path("command")), p.commandWait()
		if err := p.err(); err != nil {
			return v1.FleetCommand{}, err
		}
		return s.knownFleetCommand(ctx, id, wait)
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "cancel-command", Method: http.MethodPost, Path: one + "/{command}/cancel", Summary: "Cancel a queued command; returns 409 if it was already sent",
		Parameters: []*huma.Param{device, command, force}, DefaultStatus: http.StatusOK,
	}, s.cancelCommand)
	register(s, rbac.Operator, huma.Operation{
		OperationID: "cancel-fleet-command", Method: http.MethodPost, Path: all + "/{command}/cancel", Summary: "Cancel a command on all devices where it is still queued",
		Parameters: []*huma.Param{command, force}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.FleetCommand, error) {
		id, force := p.commandID(p.path("command")), p.boolean("force")
		if err := p.err(); err != nil {
			return v1.FleetCommand{}, err
		}
		if err := s.backend.Commands.CancelAll(ctx, id, force != nil && *force); err != nil {
			return v1.FleetCommand{}, err
		}
		return s.knownFleetCommand(ctx, id, 0)
	})
}

// commandInput is a request with parameters and a body.
type commandInput[B any] struct {
	params
	Body B
}

// sending adds a route that makes commands, or finds that they are there.
func sending[In, Out any](s *Server, op huma.Operation, handle func(context.Context, *params, *In) (out Out, created bool, err error)) {
	op.DefaultStatus = http.StatusCreated
	huma.Register(s.huma, s.operation(rbac.Operator, op), func(ctx context.Context, in *commandInput[In]) (*output[Out], error) {
		body, created, err := handle(ctx, &in.params, &in.Body)
		switch {
		case err != nil:
			return nil, s.problem(ctx, err)
		case created:
			return &output[Out]{Status: http.StatusCreated, Body: body}, nil
		}
		return &output[Out]{Status: http.StatusOK, Body: body}, nil
	})
}

func (p *params) commandID(id string) string {
	if !commandstate.ValidName(id) {
		p.problem("invalid command id %.80q: use %s", id, commandstate.NameRule)
	}
	return id
}

func (p *params) commandWait() time.Duration {
	text := p.query.Get("wait")
	if text == "" {
		return 0
	}
	wait, err := duration.Parse(text)
	if err != nil || wait < 0 || wait > v1.CommandWaitMax {
		p.problem("invalid wait %q: use 0s to %v, and poll again if the command is still open", text, v1.CommandWaitMax)
	}
	return wait
}

// refusedCommand says why a device has not got a command.
func refusedCommand(o commandstate.Outcome, device, id string) *v1.Problem {
	switch o {
	case commandstate.Different:
		return newProblem(http.StatusConflict, "device %s already has a different command with id %s: use a new id, or resend the identical command", device, id)
	case commandstate.QueueFull:
		return newProblem(http.StatusConflict, "device %s has %d unfinished commands: cancel some, or wait for them to time out", device, commandstate.OpenMax)
	case commandstate.NoMemory:
		return newProblem(http.StatusInsufficientStorage, "cannot queue a command for device %s: the cluster is near its memory limit (see sluice status)", device)
	case commandstate.Retired:
		return newProblem(http.StatusConflict, "device %s is retired", device)
	}
	p := newProblem(http.StatusInsufficientStorage, "the shard of device %s holds %d MiB of commands that are open or finished in the last %.0f minutes: cancel some, or retry later",
		device, commandstate.BytesMax>>20, commandstate.KeepMin.Minutes())
	p.RetryAfter = time.Minute
	return p
}

// uncertain adds to an error what makes it harmless to try again.
func uncertain(err error, id string) error {
	if p, _ := problemOf(err); p.Status != http.StatusServiceUnavailable {
		return err
	}
	return &UnavailableError{Reason: fmt.Sprintf("command %s may have been created; retrying with the same id does not create a duplicate", id), Err: err}
}

func (s *Server) sendCommand(ctx context.Context, p *params, r *v1.CommandRequest) (out v1.Command, created bool, _ error) {
	dev, wait := p.pathDevice(), p.commandWait()
	spec, timeout := commandSpec(r, p)
	if err := p.err(); err != nil {
		return out, false, err
	}
	infoOf(ctx).entry.Detail(commandDetails(spec, timeout))
	outcome, c, err := s.backend.Commands.Send(ctx, spec, timeout, dev)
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

func (s *Server) sendFleetCommand(ctx context.Context, p *params, r *v1.FleetCommandRequest) (out v1.SentFleetCommand, created bool, _ error) {
	wait := p.commandWait()
	spec, timeout := commandSpec(&r.CommandRequest, p)
	if err := targets.Check(&r.Targets); err != nil {
		p.problem("targets: %s", withoutKind(err, v1.ErrInvalid))
	}
	if err := p.err(); err != nil {
		return out, false, err
	}
	details := commandDetails(spec, timeout)
	details["targets"] = r.Targets.String()
	infoOf(ctx).entry.Detail(details)
	devices, outcomes, err := s.backend.Commands.SendAll(ctx, spec, timeout, r.Targets)
	switch {
	case err != nil:
		return out, false, uncertain(err, spec.ID)
	case len(devices) == 0:
		return out, false, newProblem(http.StatusNotFound, "no devices match %s; nothing was sent", r.Targets)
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
func (s *Server) poll(ctx context.Context, wait time.Duration, look func() (done bool, err error)) error {
	for began := time.Now(); ; {
		done, err := look()
		waited := time.Since(began)
		if done || err != nil || waited >= wait || s.isClosing() {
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
	return newProblem(http.StatusNotFound, "device %s has no command %s; finished commands are kept for %.0f days", device, id, commandstate.KeepFor.Hours()/24)
}

func (s *Server) awaitCommand(ctx context.Context, device, id string, wait time.Duration) (out v1.Command, err error) {
	err = s.poll(ctx, wait, func() (bool, error) {
		list, err := s.backend.Commands.List(ctx, commandstate.Selection{Device: device, ID: id, Limit: 1})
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

func (s *Server) awaitFleetCommand(ctx context.Context, id string, wait time.Duration) (out v1.FleetCommand, err error) {
	err = s.poll(ctx, wait, func() (bool, error) {
		counts, final, err := s.backend.Commands.CountFinal(ctx, id)
		out = describeFleetCommand(id, &counts)
		out.Open -= final
		return out.Open == 0, err
	})
	return out, err
}

func (s *Server) knownFleetCommand(ctx context.Context, id string, wait time.Duration) (v1.FleetCommand, error) {
	out, err := s.awaitFleetCommand(ctx, id, wait)
	if err == nil && out.Devices == 0 {
		err = newProblem(http.StatusNotFound, "command %s not found on any device; finished commands are kept for %.0f days", id, commandstate.KeepFor.Hours()/24)
	}
	return out, err
}

func (s *Server) cancelCommand(ctx context.Context, p *params) (v1.Command, error) {
	dev, id, force := p.pathDevice(), p.commandID(p.path("command")), p.boolean("force")
	if err := p.err(); err != nil {
		return v1.Command{}, err
	}
	c, err := s.backend.Commands.Cancel(ctx, dev, id, force != nil && *force)
	switch {
	case err != nil:
		return v1.Command{}, err
	case c == nil:
		return v1.Command{}, noCommand(dev, id)
	case c.Status == commandstate.Canceled:
		return describeCommand(c), nil
	case c.Ended():
		return v1.Command{}, newProblem(http.StatusConflict, "command %s already finished with status %s: nothing to cancel", id, c.Status)
	}
	return v1.Command{}, newProblem(http.StatusConflict, "command %s is %s and cannot be recalled: force cancels it in the cluster, but the device may still execute it", id, c.Status)
}

func (s *Server) listCommands(ctx context.Context, p *params, q commandstate.Selection) (list v1.CommandList, _ error) {
	for name := range strings.FieldsFuncSeq(p.query.Get("status"), func(c rune) bool { return c == ',' }) {
		if status, ok := commandstate.ParseStatus(name); ok {
			q.Statuses |= 1 << status
		} else if q.Statuses |= commandstate.Open; !strings.EqualFold(name, "open") {
			p.problem("unknown status %q: use open, waiting, sent, delivered, in_progress, succeeded, failed, rejected, timed_out or canceled", name)
		}
	}
	scope := q.Device + " " + q.ID
	if text := p.query.Get("cursor"); text != "" {
		if b, err := openCursor(cursorCommand, scope, text); err != nil || len(b) < 8 {
			p.problem("%v", errCursor(text))
		} else {
			q.AfterSeq, q.AfterDevice = binary.LittleEndian.Uint64(b), string(b[8:])
		}
	}
	limit := p.limit(v1.CommandsLimitMax)
	q.Limit = limit + 1
	found, next, err := listed(ctx, s, p, limit, q, s.backend.Commands.List, func(c **commandstate.Command) string {
		return sealCursor(cursorCommand, scope, append(binary.LittleEndian.AppendUint64(nil, (*c).Seq), (*c).Device...))
	})
	list.Commands, list.Next = make([]v1.Command, len(found)), next
	for i, c := range found {
		list.Commands[i] = describeCommand(c)
	}
	return list, err
}
