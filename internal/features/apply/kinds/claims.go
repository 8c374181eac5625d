package kinds

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/telemetry"
)

func (g *groupEditor) readHolders(ctx context.Context) (map[string][]string, error) {
	if g.holders != nil || g.offline() {
		return g.holders, nil
	}
	parts, err := g.Shards.QueryAll(ctx, ownership.Kind, nil)
	if err != nil {
		return nil, fmt.Errorf("list the owners of groups: %w", err)
	}
	g.holders = map[string][]string{}
	for id, part := range parts {
		var list []ownership.Holder
		if err := json.Unmarshal(part, &list); err != nil {
			return nil, fmt.Errorf("decode the owners of groups in shard %d: %w", id, err)
		}
		for _, h := range list {
			g.holders[h.Group] = coordinator.Union(g.holders[h.Group], []string{h.Owner})
		}
	}
	return g.holders, nil
}

// readClaims returns the devices of a holder in order.
func (g *groupEditor) readClaims(ctx context.Context, h ownership.Holder) ([]string, error) {
	all, cached := g.claimed[h]
	if cached {
		return all, nil
	}
	for shard := range g.Meta.State().Shards {
		for after := ""; ; after = all[len(all)-1] {
			var page []string
			response, err := g.Shards.Query(ctx, telemetry.ShardID(shard), ownership.Kind, ownership.DevicesQuery(h, after))
			if err == nil {
				err = json.Unmarshal(response, &page)
			}
			if err != nil {
				return nil, fmt.Errorf("list the members of group %s that belong to %s: %w", h.Group, h.Owner, err)
			}
			all = append(all, page...)
			if len(page) < ownership.PageSize {
				break
			}
		}
	}
	slices.Sort(all)
	g.claimed[h] = all
	return all, nil
}

// shares divides the claims on a group.
type shares struct {
	own      []string // of the request's owner, and of those that it takes over
	foreign  []string
	released map[ownership.Holder][]string
}

func (g *groupEditor) divide(ctx context.Context, name string, listed, takeOver []string) (shares, error) {
	s := shares{released: map[ownership.Holder][]string{}}
	for _, owner := range g.holders[name] {
		h := ownership.Holder{Group: name, Owner: owner}
		ids, err := g.readClaims(ctx, h)
		switch {
		case err != nil:
			return s, err
		case owner == g.request.Owner:
			s.own = coordinator.Union(s.own, ids)
			s.released[h] = without(ids, listed)
		case slices.Contains(takeOver, owner):
			s.own = coordinator.Union(s.own, ids)
			s.released[h] = ids
		default:
			s.foreign = coordinator.Union(s.foreign, ids)
		}
	}
	return s, nil
}

// assign makes the listed devices the members that belong to the request's owner. Without an owner, the request has all members
// that nobody claims.
func (g *groupEditor) assign(ctx context.Context, name string, listed, takeOver []string) error {
	s, err := g.divide(ctx, name, listed, takeOver)
	if err != nil {
		return err
	}
	stored := g.stored[name].Devices
	added := without(listed, stored)
	removed := without(without(stored, listed), s.foreign)
	holder := ownership.Holder{Group: name, Owner: g.request.Owner}
	var claims []string
	if holder.Owner != "" {
		removed = without(removed, without(stored, s.own))
		if !slices.Contains(takeOver, v1.NoOwner) {
			g.unowned[name] = without(listed, coordinator.Union(added, s.own, s.foreign))
		}
		claims = without(without(listed, g.unowned[name]), g.claimed[holder])
	}
	if err := g.edit(name, added, removed); err != nil {
		return err
	}
	err = settings.BeforeCommit(ctx, func(ctx context.Context) error {
		if err := g.writeClaims(ctx, holder, claims, true); err != nil {
			return err
		}
		return g.move(ctx, name, added, true)
	})
	if err != nil {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error {
		err := g.move(ctx, name, removed, false)
		for h, ids := range s.released {
			if err == nil {
				err = g.writeClaims(ctx, h, ids, false)
			}
		}
		return err
	})
}

func (g *groupEditor) writeClaims(ctx context.Context, h ownership.Holder, ids []string, add bool) error {
	if len(ids) == 0 {
		return nil
	}
	if err := g.advance(ctx); err != nil {
		return err
	}
	shards := g.Meta.State().Shards
	byShard := map[telemetry.ShardID][]string{}
	for _, id := range ids {
		home := telemetry.ShardOf(id, shards)
		byShard[home] = append(byShard[home], id)
	}
	var calls errgroup.Group
	for home, ids := range byShard {
		calls.Go(func() error {
			for batch := range slices.Chunk(ids, v1.DevicesMax) {
				if _, err := g.Shards.Call(ctx, home, ownership.Request(h, batch, add)); err != nil {
					return fmt.Errorf("record the owner of members of group %s: %w", h.Group, err)
				}
			}
			return nil
		})
	}
	if err := calls.Wait(); err != nil {
		return err
	}
	if g.Meta.State().Shards != shards {
		return &apitype.UnavailableError{Reason: "the number of shards has changed meanwhile: repeat the request"}
	}
	return nil
}
