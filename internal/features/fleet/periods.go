package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/telemetry"
)

// recordsPeriods reports whether all nodes know the dates of memberships. Until then, no membership has any.
func (b *Service) recordsPeriods() bool { return b.Meta.State().Feature >= feature.Version14 }

// WithViewer implements httpapi.Cluster.
func (b *Service) WithViewer(ctx context.Context, groups []string) context.Context {
	if !b.recordsPeriods() {
		return ctx
	}
	return membership.WithViewer(ctx, groups)
}

// byShard calls do for the devices of each shard.
func (b *Service) byShard(ctx context.Context, ids []string, do func(telemetry.ShardID, []string) error) error {
	if !b.recordsPeriods() {
		return nil
	}
	return b.Shards.WithShards(ctx, func(shards uint32) error {
		parts := map[telemetry.ShardID][]string{}
		for _, id := range ids {
			shard := telemetry.ShardOf(id, shards)
			parts[shard] = append(parts[shard], id)
		}
		for shard, part := range parts {
			if err := do(shard, part); err != nil {
				return err
			}
		}
		return nil
	})
}

// PeriodsOf implements httpapi.Cluster.
func (b *Service) PeriodsOf(ctx context.Context, ids, groups []string) (map[string]membership.Periods, error) {
	dated := map[string]membership.Periods{}
	return dated, b.byShard(ctx, ids, func(shard telemetry.ShardID, ids []string) error {
		request, _ := json.Marshal(membership.Query{IDs: ids, Groups: groups}) // it has only texts
		response, err := b.Shards.Query(ctx, shard, membership.Kind, request)
		if err != nil {
			return err
		}
		return json.Unmarshal(response, &dated)
	})
}

// GrantHistory lets a group read the data that some of its members had before they joined it.
func (b *Service) GrantHistory(ctx context.Context, group string, ids []string) (change v1.FleetChange, _ error) {
	groups, err := b.GroupsOf(ctx, ids)
	if err != nil {
		return change, err
	}
	dated, err := b.PeriodsOf(ctx, ids, []string{group})
	if err != nil {
		return change, err
	}
	var limited []string
	for _, id := range ids {
		switch {
		case !slices.Contains(slices.Collect(telemetry.Items(groups[id])), group):
			return change, fmt.Errorf("device %s is not in the group %s: add it first: %w", id, group, v1.ErrNotFound)
		case dated[id] == nil:
			change.Unchanged++
		default:
			limited = append(limited, id)
		}
	}
	change.Changed = len(limited)
	return change, b.byShard(ctx, limited, func(shard telemetry.ShardID, ids []string) error {
		_, err := b.Shards.Call(ctx, shard, membership.Grant(group, ids))
		return err
	})
}

// RevokeHistory ends the access of a group to the periods of some devices that have ended.
func (b *Service) RevokeHistory(ctx context.Context, group string, ids []string) (change v1.FleetChange, _ error) {
	dated, err := b.PeriodsOf(ctx, ids, []string{group})
	if err != nil {
		return change, err
	}
	former := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return len(dated[id]) == 0 || dated[id][0].To == math.MaxInt64 })
	change.Changed = len(former)
	change.Unchanged = len(ids) - len(former)
	return change, b.byShard(ctx, former, func(shard telemetry.ShardID, ids []string) error {
		_, err := b.Shards.Call(ctx, shard, membership.Revoke(group, ids))
		return err
	})
}

// ChangePeriods sends a request of package membership about a whole group to all shards.
func (b *Service) ChangePeriods(ctx context.Context, request []byte) error {
	if !b.recordsPeriods() {
		return nil
	}
	return b.Shards.WithShards(ctx, func(shards uint32) error {
		for shard := range telemetry.ShardID(shards) {
			if _, err := b.Shards.Call(ctx, shard, request); err != nil {
				return fmt.Errorf("change the dates of memberships: %w", err)
			}
		}
		return nil
	})
}

func (s *routes) historyRoute(verb, summary string, change func(context.Context, string, []string) (v1.FleetChange, error)) {
	httpapi.ReceiveAt(s.Server, rbac.Admin, huma.Operation{
		OperationID: verb, Method: http.MethodPost, Path: "/api/v1/groups/{name}/" + verb, Summary: summary,
		Parameters: []*huma.Param{httpapi.PathParam("name", "group name")}, MaxBodyBytes: idsBodyBytesMax,
	}, func(ctx context.Context, p *httpapi.Params, req *v1.MembersRequest) (v1.FleetChange, error) {
		ids, err := checkedIDs(req.Devices)
		if err != nil {
			return v1.FleetChange{}, err
		}
		return change(ctx, p.Path("name"), ids)
	})
}
