package kinds

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// accessPage is large, because shards scan their devices for each page.
const accessPage = 10_000

// accessReview counts the clients that lose a permission.
type accessReview struct {
	*reviewer
	change  *policy.Change
	seen    map[string]bool // by identity or, without one, by client ID; true if it loses something
	count   int
	example string
}

// reviewAccess compares the permissions of connected clients, of all other devices, and of the identities that policies name.
func (r *reviewer) reviewAccess(ctx context.Context) {
	causes := slices.Concat(r.changesOf("policy"), r.changesOf("group"))
	if len(causes) == 0 {
		return
	}
	fallback := policy.Free
	if r.Identity.Login.Mode() == devices.Required {
		fallback = policy.Own
	}
	change := policy.Compare(fallback, r.Documents.Base(ctx, policy.Kind), r.Documents.Texts(ctx, policy.Kind))
	a := &accessReview{reviewer: r, change: change, seen: map[string]bool{}}
	var err error
	if change.Narrows() {
		err = a.visitAll(ctx)
	} else if change.UsesAttributes() {
		err = a.visitIdentities(ctx, slices.Sorted(maps.Keys(r.regrouped)))
	}
	const lose = "devices and clients that are locked out or lose a permission"
	switch id := causes[0].SettingID; {
	case err != nil:
		r.add(id, v1.EffectLockedOut, a.count, true, "%s: at least %d%s; only %d could be checked: %v", lose, a.count, a.example, len(a.seen), err)
	case a.count > 0:
		r.add(id, v1.EffectLockedOut, a.count, true, "%s: %d%s", lose, a.count, a.example)
	case change.Closes():
		r.add(id, v1.EffectNote, 0, false, "from now on, clients without a credential can do only what a policy allows")
	}
}

func (a *accessReview) visitAll(ctx context.Context) error {
	if err := a.visitConnected(ctx); err != nil {
		return err
	}
	q := machine.DeviceQuery{Limit: accessPage, Registered: true, Now: clock.Micros(time.Now())}
	for {
		page, err := a.Shards.Devices(ctx, q)
		if err != nil {
			return fmt.Errorf("list devices: %w", err)
		}
		for i := range page {
			q.After = page[i].ID
			if _, connected := a.seen[q.After]; connected {
				continue
			}
			a.visit(identified(q.After), fleet.AttributeMap(page[i].Attributes), nil)
			if a.Identity.Login.Mode() != devices.Required { // it may connect without a credential
				a.visit(auth.Client{ID: q.After}, nil, nil)
			}
		}
		if len(page) < q.Limit {
			return a.visitIdentities(ctx, coordinator.Union(a.change.Identities()))
		}
	}
}

func identified(identity string) auth.Client {
	c := auth.Client{Identity: identity, ID: identity}
	if telemetry.ValidDeviceID(identity) {
		c.Device = identity
	}
	return c
}

func (a *accessReview) attributesOf(ctx context.Context, identities []string) (map[string]map[string]string, error) {
	ids := slices.DeleteFunc(coordinator.Union(identities), func(id string) bool { return !telemetry.ValidDeviceID(id) })
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := a.Shards.Devices(ctx, machine.DeviceQuery{IDs: ids, Registered: true})
	attributes := map[string]map[string]string{}
	for i := range found {
		attributes[found[i].ID] = fleet.AttributeMap(found[i].Attributes)
	}
	return attributes, err
}

func (a *accessReview) visitIdentities(ctx context.Context, identities []string) error {
	for batch := range slices.Chunk(identities, v1.DevicesMax) {
		attributes, err := a.attributesOf(ctx, batch)
		if err != nil {
			return err
		}
		for _, identity := range batch {
			if _, seen := a.seen[identity]; !seen {
				a.visit(identified(identity), attributes[identity], nil)
			}
		}
	}
	return nil
}

func (a *accessReview) visitConnected(ctx context.Context) error {
	selection := session.Selection{Limit: v1.DevicesMax, Connected: new(true), Whole: true}
	for {
		page, err := a.Broker.FindClients(ctx, &selection)
		if err != nil {
			return fmt.Errorf("list clients: %w", err)
		}
		identities := make([]string, len(page))
		for i := range page {
			identities[i] = page[i].Identity
		}
		attributes, err := a.attributesOf(ctx, identities)
		if err != nil {
			return err
		}
		for i := range page {
			a.visitClient(&page[i], attributes[page[i].Identity])
			selection.After = page[i].ID
		}
		if len(page) < selection.Limit {
			return nil
		}
	}
}

func (a *accessReview) visitClient(c *v1.MQTTClient, attributes map[string]string) {
	who := identified(c.Identity)
	who.ID = c.ID
	if address, err := netip.ParseAddrPort(c.Address); err == nil {
		who.Address = address.Addr().Unmap()
	}
	var filters []string
	for _, s := range c.Filters {
		filters = append(filters, s.Filter)
	}
	a.visit(who, attributes, filters)
}

func (a *accessReview) visit(who auth.Client, attributes map[string]string, filters []string) {
	name := cmp.Or(who.Identity, who.ID)
	if a.seen[name] {
		return
	}
	before := policy.Subject{Client: who, Fleet: attributes}
	after := before
	if groups, changes := a.regrouped[who.Device]; changes {
		after.Fleet = map[string]string{}
		maps.Copy(after.Fleet, attributes)
		after.Fleet[telemetry.FleetGroup] = groups
	}
	lost := a.change.Lost(&before, &after, filters)
	a.seen[name] = lost != ""
	if lost == "" {
		return
	}
	a.count++
	if who.Identity == "" {
		lost += " without a credential"
	}
	if a.example == "" {
		a.example = fmt.Sprintf(", such as %.140q (%.200s)", name, lost)
	}
}
