package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/inventory"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/telemetry"
)

// enforcing reports whether a cluster refuses what no policy allows: one is in force, or there is none and logins are required.
func enforcing(ctx context.Context, cl *client.Client, policies []v1.Policy) (bool, error) {
	if slices.ContainsFunc(policies, func(p v1.Policy) bool { return !p.DryRun }) {
		return true, nil
	}
	logins, err := cl.DeviceLogins(ctx)
	return logins.Mode == string(devices.Required), err
}

// readPolicies fetches the stored policies. On a cluster that enforces any, the imported ones have to be in force too: in a dry
// run they would allow nothing.
func (im *awsImport) readPolicies(ctx context.Context, cl *client.Client) error {
	list, err := cl.Policies(ctx)
	if err != nil {
		return err
	}
	closed, err := enforcing(ctx, cl, list)
	if err != nil {
		return err
	}
	if im.mode = inventory.Auto; closed || im.enforce {
		im.mode = inventory.Enforced
	}
	im.stored = map[string]string{}
	for _, p := range list {
		text, err := cl.Policy(ctx, p.Name)
		if err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		im.stored[p.Name] = string(text)
	}
	return nil
}

// createPolicies stores the policies that the cluster has never had.
func (im *awsImport) createPolicies(ctx context.Context, cl *client.Client) error {
	for _, name := range slices.Sorted(maps.Keys(im.plan.Policies)) {
		if im.stored[name] != "" {
			continue
		}
		removed, err := im.removed(ctx, cl, name)
		if removed {
			im.note("policies removed from this cluster, not recreated without --overwrite", name)
		} else if err == nil {
			err = im.putRules(ctx, cl, name)
		}
		if err != nil {
			return fmt.Errorf("policy %s: %w", name, err)
		}
	}
	return nil
}

// removedSample is how many devices of a missing policy are checked for having had it.
const removedSample = 16

// removed reports whether an earlier import has stored a policy that is missing now. It has then given its name to devices.
func (im *awsImport) removed(ctx context.Context, cl *client.Client, name string) (bool, error) {
	names := func(attributes map[string]string) bool {
		return slices.Contains(slices.Collect(telemetry.Items(attributes[telemetry.FleetPolicy])), name)
	}
	for i, asked := 0, 0; !im.overwrite && i < len(im.plan.Devices) && asked < removedSample; i++ {
		if d := &im.plan.Devices[i]; names(d.Attributes) {
			asked++
			have, _, err := cl.Attributes(ctx, d.Name)
			if err != nil && !errors.Is(err, v1.ErrNotFound) {
				return false, err
			}
			if names(have) {
				return true, nil
			}
		}
	}
	return false, nil
}

// updatePolicies brings the stored policies up to date, except for those that an operator has edited.
func (im *awsImport) updatePolicies(ctx context.Context, cl *client.Client) (err error) {
	for _, name := range slices.Sorted(maps.Keys(im.plan.Policies)) {
		switch stored := im.stored[name]; {
		case stored == "":
		case im.overwrite || !inventory.Edited(stored, im.plan.Policies[name]):
			err = im.putRules(ctx, cl, name)
		default:
			im.note("policies edited in this cluster, not updated without --overwrite", name)
			if im.enforce {
				stored = inventory.Enforce(stored)
				err = im.put(ctx, cl, name, stored)
			}
			if _, dry := policy.Describe(stored); dry && im.mode == inventory.Enforced {
				im.note("policies that are not enforced: remove dry_run from them", name)
			}
		}
		if err != nil {
			return fmt.Errorf("policy %s: %w", name, err)
		}
	}
	return nil
}

// putRules stores a policy of the plan.
func (im *awsImport) putRules(ctx context.Context, cl *client.Client, name string) error {
	rules := im.plan.Policies[name]
	err := im.put(ctx, cl, name, inventory.PolicyText(rules, im.mode))
	if errors.Is(err, v1.ErrInvalid) {
		im.note("policies that are not imported", fmt.Sprintf("%s: %v", name, err))
		return nil
	}
	return err
}

func (im *awsImport) put(ctx context.Context, cl *client.Client, name, text string) error {
	if text == im.stored[name] {
		return nil
	}
	return cl.PutPolicy(ctx, name, []byte(text))
}
