package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/audit"
)

const revokeToken = "revoke-token"

// Withdrawer revokes and deletes in the restored cluster. It is implemented by *client.Client.
type Withdrawer interface {
	RevokeToken(ctx context.Context, name string) error
	Revoke(ctx context.Context, device, credential string) error
	RevokeClaim(ctx context.Context, name string) error
	RemoveDeviceAuthority(ctx context.Context, name string) error
	DeleteDevice(ctx context.Context, device string) error
	DeleteDeviceData(ctx context.Context, device string) error
	DeleteReadings(ctx context.Context, device, sensor string, from, to time.Time) error
}

// repetition is a later change that the restore makes again.
type repetition struct {
	act *audit.Record
	run func(context.Context) error
}

// sortOut separates the changes that the restore repeats from those that it leaves to the operator.
func (x *restore) sortOut(acts []audit.Record) (repeated []repetition, left []audit.Record) {
	var tokens []repetition
	for i := range acts {
		act := &acts[i]
		run, complete := x.repeater(act)
		if !complete {
			left = append(left, *act)
		}
		if run != nil && act.Action == revokeToken {
			tokens = append(tokens, repetition{act, run})
		} else if run != nil {
			repeated = append(repeated, repetition{act, run})
		}
	}
	return slices.Concat(repeated, tokens), left // tokens come last, because the restore may use one of them
}

// repeater returns the call that repeats a change, or nil, and whether that call repeats all of it. It deletes no rows from a
// database that is ahead of the backup, which may have rows that arrived after the deletion. For that reason, a second run only revokes.
func (x *restore) repeater(act *audit.Record) (run func(context.Context) error, complete bool) {
	w := x.Withdrawer
	if w == nil || act.Outcome != audit.Done || x.again && strings.HasPrefix(act.Action, "delete-") {
		return nil, false
	}
	with := func(call func(context.Context, string) error) func(context.Context) error {
		return func(ctx context.Context) error { return call(ctx, act.Target) }
	}
	switch act.Action {
	case revokeToken:
		return with(w.RevokeToken), true
	case "revoke-claim":
		return with(w.RevokeClaim), true
	case "remove-device-authority":
		return with(w.RemoveDeviceAuthority), true
	case "revoke-credential":
		device, credential, _ := strings.Cut(act.Target, " ")
		return func(ctx context.Context) error { return w.Revoke(ctx, device, credential) }, true
	case "delete-device":
		withData := act.Details["data"] != "" && act.Details["data"] != "false"
		if act.Details["data"] == "true" && x.ahead() == 0 {
			return with(w.DeleteDeviceData), true
		}
		return with(w.DeleteDevice), !withData
	case "delete-readings":
		from, fromErr := time.Parse(time.RFC3339, act.Details["from"])
		to, toErr := time.Parse(time.RFC3339, act.Details["to"])
		if fromErr == nil && toErr == nil && x.ahead() == 0 {
			return func(ctx context.Context) error {
				return w.DeleteReadings(ctx, act.Target, act.Details["sensor"], from, to)
			}, true
		}
	}
	return nil, false
}

// describeRepetitions returns the notes about changes that are repeated.
func describeRepetitions(verb string, list []repetition) (notes []string) {
	for _, r := range list[:min(len(list), laterShown)] {
		notes = append(notes, verb+": "+describeAct(r.act))
	}
	if more := len(list) - laterShown; more > 0 {
		notes = append(notes, fmt.Sprintf("%s: %d more revocations and deletions", verb, more))
	}
	return notes
}

// repeat tries every change. An object that the backup does not have needs no withdrawal.
func repeat(ctx context.Context, list []repetition) error {
	var failures []error
	for _, r := range list {
		if err := r.run(ctx); err != nil && !errors.Is(err, v1.ErrNotFound) {
			failures = append(failures, fmt.Errorf("%s: %w", describeAct(r.act), err))
		}
	}
	if len(failures) == 0 {
		return nil
	}
	return fmt.Errorf("the cluster is restored, but these later changes could not be repeated, so make them yourself:\n%w", errors.Join(failures...))
}
