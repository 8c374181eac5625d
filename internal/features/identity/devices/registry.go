package devices

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards reaches components from any node. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error)
}

// Registry is the accounts of all shards.
type Registry struct {
	Shards Shards
	Count  func() uint32 // of shards; 0 before the cluster exists
	// Resized reports whether that number has ever changed; nil: never.
	Resized func() bool
	// Changed is told of every change that was made; nil: nobody is. It does not block.
	Changed func(*credentials.Change)
}

// Done is what became of a change. After an error that is no device.ErrNotFound or device.ErrInvalid it may have had
// its effect, and may be repeated.
type Done struct {
	Number uint64 // of the credential that was added
	Err    error
}

// shardsAtOnce bounds the shards that one call waits for.
const shardsAtOnce = 32

// Change makes changes, all that concern one shard at once. A digest has its device first: otherwise a device could be
// registered that does not get in under another client id.
func (r *Registry) Change(ctx context.Context, changes []credentials.Change) []Done {
	out := make([]Done, len(changes))
	n := r.Count()
	if n == 0 {
		for i := range out {
			out[i].Err = errNoCluster
		}
		return out
	}
	points, homes := map[telemetry.ShardID][]int{}, map[telemetry.ShardID][]int{}
	for i := range changes {
		c := &changes[i]
		if (c.Do == credentials.Add || c.Do == credentials.Learn || issues(c)) && c.Credential.Method != credentials.Password && c.Credential.Method != credentials.PasswordHash {
			home := r.shardOfDigest(c.Credential.Digest, n)
			points[home] = append(points[home], i)
		}
	}
	r.send(ctx, points, out, func(i int) credentials.Change {
		do := credentials.Point
		if issues(&changes[i]) {
			do = credentials.Pin
		}
		return credentials.Change{Do: do, Device: changes[i].Device, Credential: credentials.Credential{Shown: changes[i].Credential.Shown}}
	})
	for i := range changes {
		if out[i].Err == nil {
			home := telemetry.ShardOf(changes[i].Device, n)
			homes[home] = append(homes[home], i)
		}
	}
	r.send(ctx, homes, out, func(i int) credentials.Change { return changes[i] })
	for i := range changes {
		if r.Changed != nil && out[i].Err == nil {
			r.Changed(&changes[i])
		}
	}
	return out
}

// issues reports whether a change is for a certificate that one device alone may get.
func issues(c *credentials.Change) bool {
	return c.Do == credentials.Issue || c.Do == credentials.Renew || c.Do == credentials.Enroll
}

func (r *Registry) send(ctx context.Context, homes map[telemetry.ShardID][]int, out []Done, change func(int) credentials.Change) {
	var g errgroup.Group
	g.SetLimit(shardsAtOnce)
	for id, list := range homes {
		g.Go(func() error {
			batch := make([]credentials.Change, len(list))
			for k, i := range list {
				batch[k] = change(i)
			}
			response, err := r.Shards.Call(ctx, id, credentials.Request(batch))
			var results []credentials.Result
			if err == nil {
				results, err = credentials.ReadResults(response)
			}
			if err == nil && len(results) != len(list) {
				err = fmt.Errorf("shard %d returned %d results for %d credential changes: %w", id, len(results), len(list), store.ErrUnavailable)
			}
			for k, i := range list {
				if err != nil {
					out[i].Err = err
				} else {
					out[i] = Done{results[k].Number, results[k].Err()}
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the errors are in out
}

func (r *Registry) shardOfDigest(d credentials.Digest, shards uint32) telemetry.ShardID {
	return telemetry.ShardOf(d.ShardKey(r.Resized != nil && r.Resized()), shards)
}

var errNoCluster = fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)

// Account is that of a device; device.ErrNotFound if it has none.
func (r *Registry) Account(ctx context.Context, id string) (a credentials.Account, err error) {
	b, err := r.query(ctx, id, credentials.Of(id))
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(b, &a)
}

func (r *Registry) query(ctx context.Context, id string, request []byte) ([]byte, error) {
	n := r.Count()
	if n == 0 {
		return nil, errNoCluster
	}
	return r.Shards.Query(ctx, telemetry.ShardOf(id, n), credentials.Kind, request)
}

// Revoke takes a credential away from a device, by its name or the beginning of it.
func (r *Registry) Revoke(ctx context.Context, id, name string) error {
	a, err := r.Account(ctx, id)
	if err != nil {
		return err
	}
	found := slices.DeleteFunc(a.Credentials, func(c credentials.Credential) bool { return !strings.HasPrefix(c.Name(), name) })
	if i := slices.IndexFunc(found, func(c credentials.Credential) bool { return c.Name() == name }); i >= 0 {
		found = found[i : i+1]
	}
	switch {
	case len(found) == 0 || name == "":
		return fmt.Errorf("device %q has no credential %q: %w", id, name, device.ErrNotFound)
	case len(found) > 1:
		return fmt.Errorf("%d credentials of device %q begin with %q, use a longer prefix: %w", len(found), id, name, device.ErrInvalid)
	}
	return r.Change(ctx, []credentials.Change{{Do: credentials.Revoke, Device: id, Credential: credentials.Credential{Number: found[0].Number}}})[0].Err
}

// List is a page of the accounts of all shards, in the order of their devices.
func (r *Registry) List(ctx context.Context, p credentials.Page) (all []credentials.Account, err error) {
	parts, err := r.Shards.QueryAll(ctx, credentials.Kind, credentials.List(p))
	var errs []error
	for _, b := range parts {
		var list []credentials.Account
		errs = append(errs, json.Unmarshal(b, &list))
		all = append(all, list...)
	}
	slices.SortFunc(all, func(a, b credentials.Account) int { return strings.Compare(a.Device, b.Device) })
	return all[:min(len(all), p.Limit)], errors.Join(append(errs, err)...)
}

// Holder is the device that a certificate or token was registered for last, "" if there is none. Whether it still may
// log in with that, its account says.
func (r *Registry) Holder(ctx context.Context, d credentials.Digest) (string, error) {
	n := r.Count()
	if n == 0 {
		return "", errNoCluster
	}
	b, err := r.Shards.Query(ctx, r.shardOfDigest(d, n), credentials.Kind, credentials.DeviceOf(d))
	return string(b), err
}

// Claims counts the devices that each claim has brought in, by its id.
func (r *Registry) Claims(ctx context.Context) (map[string]uint64, error) {
	parts, err := r.Shards.QueryAll(ctx, credentials.Kind, credentials.Claims())
	all, errs := map[string]uint64{}, []error{err}
	for _, b := range parts {
		errs = append(errs, json.Unmarshal(b, &all))
	}
	return all, errors.Join(errs...)
}
