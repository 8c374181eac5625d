package million

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/fleetfile"
)

// owner recognizes the objects of a load test by marks that are stored with them: a note on each credential, an attribute
// of each device and a comment in the policy. Any machine can therefore remove them, even after a generator has crashed.
type owner string

const ownerAttribute = "load_test"

func (o owner) prefix() string     { return string(o) + "-" }
func (o owner) note() string       { return "sluice bench load " + string(o) }
func (o owner) policyName() string { return "load-test-" + string(o) }

// devicesWhere selects the devices with the fleet's prefix that have its attribute (=) or lack it (!=).
func (o owner) devicesWhere(comparison string) string {
	return fmt.Sprintf(`id like "%s*" and attributes.%s %s %q`, o.prefix(), ownerAttribute, comparison, string(o))
}

func (o owner) ownsAccount(a *v1.DeviceCredentials) bool {
	foreign := func(c v1.Credential) bool { return c.Note != o.note() }
	return strings.HasPrefix(a.Device, o.prefix()) && len(a.Credentials) > 0 && !slices.ContainsFunc(a.Credentials, foreign)
}

// policyTemplate gives the fleet access to its own topics only. Without "dry_run: auto", it would lock the other clients
// out of an open cluster.
const policyTemplate = `# sluice bench load NAME
dry_run: auto
rules:
  - for: {identity: "NAME-*"}
    allow: subscribe
    topics: "cmnd/${device}/#"
  - for: {identity: "NAME-gateway-*"}
    allow: publish
    topics: ["gateways/${device}/telemetry", "devices/NAME-via-*/telemetry"]
  - for: {identity: "NAME-subscriber-*"}
    allow: subscribe_only
    topics: ["devices/+/telemetry", "gateways/+/telemetry"]
  - for: {identity: "NAME-subscriber-*"}
    allow: receive
    topics: ["devices/NAME-*/telemetry", "gateways/NAME-*/telemetry"]
`

func (o owner) policy() []byte { return []byte(strings.ReplaceAll(policyTemplate, "NAME", string(o))) }

// findPolicy reports whether a policy has the fleet's name, and whether a load test wrote it.
func (o owner) findPolicy(ctx context.Context, api *client.Client) (exists, owned bool, err error) {
	text, err := api.Policy(ctx, o.policyName())
	if errors.Is(err, v1.ErrNotFound) {
		return false, false, nil
	}
	return err == nil, bytes.HasPrefix(text, []byte("# "+o.note()+"\n")), err
}

const accountDeleted = "deleted"

// checkCluster refuses a cluster with other devices unless confirmed, and always if their IDs have the fleet's prefix.
func (o owner) checkCluster(ctx context.Context, api *client.Client, confirmed bool) error {
	judge := func(id string) error {
		switch {
		case strings.HasPrefix(id, o.prefix()):
			return fmt.Errorf("%w: device %s was not created by a load test: choose another name in the fleet file", errPermanent, id)
		case !confirmed:
			return fmt.Errorf("%w: the cluster has other devices, such as %s, which the load may delay: add --confirm", errPermanent, id)
		}
		return nil
	}
	for _, where := range []string{o.devicesWhere("!="), fmt.Sprintf(`not id like "%s*"`, o.prefix())} {
		for d, err := range api.Devices(ctx, where) {
			if err = cmp.Or(err, judge(d.ID)); err != nil {
				return err
			}
			break
		}
	}
	for account, err := range api.AllCredentials(ctx, time.Time{}) {
		if err == nil && account.State != accountDeleted && !o.ownsAccount(&account) {
			err = judge(account.Device)
		}
		if err != nil {
			return err
		}
	}
	exists, owned, err := o.findPolicy(ctx, api)
	if exists && !owned {
		return fmt.Errorf("%w: policy %s was not created by a load test: choose another name in the fleet file", errPermanent, o.policyName())
	}
	return err
}

// list returns the IDs of the fleet's devices, except those that an operator has given a credential.
func (o owner) list(ctx context.Context, api *client.Client) ([]string, error) {
	owned := map[string]bool{}
	for d, err := range api.Devices(ctx, o.devicesWhere("=")) {
		if err != nil {
			return nil, err
		}
		owned[d.ID] = true
	}
	for account, err := range api.AllCredentials(ctx, time.Time{}) {
		switch {
		case err != nil:
			return nil, err
		case o.ownsAccount(&account):
			owned[account.Device] = true
		case len(account.Credentials) > 0:
			delete(owned, account.Device)
		}
	}
	return slices.Sorted(maps.Keys(owned)), nil
}

const (
	deletionsAtOnce = 32
	removePatience  = 2 * time.Minute
)

// RemoveLoad deletes the devices, readings, credentials, sessions and policy of all load tests with the name in a fleet
// file. It returns the number of devices, which includes gateways and subscribers, and can be repeated after a failure.
func RemoveLoad(ctx context.Context, file string, target Target) (int, error) {
	spec, err := fleetfile.Read(file)
	if err != nil {
		return 0, err
	}
	o := owner(spec.Name)
	cluster := &clusterAPI{Target: target, patience: removePatience}
	var ids []string
	err = cluster.do(ctx, "list devices", func(ctx context.Context, api *client.Client) (err error) {
		ids, err = o.list(ctx, api)
		return err
	})
	if err != nil {
		return 0, err
	}
	err = inParallel(ctx, len(ids), deletionsAtOnce, func(ctx context.Context, i int) error {
		cluster.progress("removing: %d of %d devices", i, len(ids))
		return cluster.do(ctx, "delete device "+ids[i], func(ctx context.Context, api *client.Client) error {
			if err := api.DeleteDeviceData(ctx, ids[i]); !errors.Is(err, v1.ErrNotFound) {
				return err
			}
			return nil
		})
	})
	if err != nil {
		return 0, err
	}
	return len(ids), cluster.do(ctx, "remove policy", func(ctx context.Context, api *client.Client) error {
		if _, owned, err := o.findPolicy(ctx, api); !owned {
			return err
		}
		return api.RemovePolicy(ctx, o.policyName())
	})
}

// inParallel runs the tasks 0 to n-1 until one fails.
func inParallel(ctx context.Context, n, atOnce int, task func(ctx context.Context, i int) error) error {
	tasks, running := errgroup.WithContext(ctx)
	tasks.SetLimit(atOnce)
	for i := 0; i < n && running.Err() == nil; i++ {
		tasks.Go(func() error { return task(running, i) })
	}
	return cmp.Or(tasks.Wait(), context.Cause(ctx))
}
