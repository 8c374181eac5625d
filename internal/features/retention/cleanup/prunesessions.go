package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	prunePage     = 5000
	pruneExamples = 20
)

// PruneSessions works on one page of the sessions. ErrInvalid for a request without a valid condition.
func (b *Service) PruneSessions(ctx context.Context, req *v1.PruneSessions) (out v1.PrunedSessions, err error) {
	if req.Prefix+req.Contains+req.OfflineFor == "" {
		return out, coordinator.WithKind(errors.New("select sessions by a prefix, a substring or their time offline; 0s selects all"), v1.ErrInvalid)
	}
	var offline time.Duration
	if req.OfflineFor != "" {
		if offline, err = duration.Parse(req.OfflineFor); err != nil || offline < 0 {
			return out, coordinator.WithKind(fmt.Errorf("invalid time offline %.80q: use a duration such as 12h or 2d", req.OfflineFor), v1.ErrInvalid)
		}
	}
	found, err := b.Shards.Clients(ctx, &session.Selection{After: req.After, Limit: prunePage, Prefix: req.Prefix, Contains: req.Contains, Connected: new(false)})
	if err != nil {
		return out, err
	}
	if len(found) >= prunePage {
		out.Next = found[len(found)-1].Client
	}
	before := clock.Now().Add(-offline).UnixMicro()
	found = slices.DeleteFunc(found, func(s session.Info) bool { return offline > 0 && s.Ends-s.Expiry > before })
	left := map[string]bool{}
	if req.Confirm {
		if err := b.endSessions(ctx, found, left); err != nil {
			return out, fmt.Errorf("some sessions may have ended, so repeat the request: %w", err)
		}
	}
	out.Examples = []string{}
	for i := range found {
		if s := &found[i]; !left[s.Client] {
			out.Sessions++
			out.Queued += s.Queued
			out.Examples = append(out.Examples, s.Client)
		}
	}
	out.Examples = out.Examples[:min(len(out.Examples), pruneExamples)]
	return out, nil
}

// endSessions adds the clients to left that have connected meanwhile, and keep their sessions.
func (b *Service) endSessions(ctx context.Context, sessions []session.Info, left map[string]bool) error {
	byShard := map[telemetry.ShardID][]session.Ref{}
	for i := range sessions {
		id := telemetry.ShardOf(sessions[i].Client, b.Meta.State().Shards)
		byShard[id] = append(byShard[id], session.Ref{Client: sessions[i].Client, Epoch: sessions[i].Epoch})
	}
	for id, all := range byShard {
		for refs := range slices.Chunk(all, session.EndOfflineMax) {
			response, err := b.Shards.Call(ctx, id, session.EndOffline(refs))
			if err != nil {
				return err
			}
			clients, err := session.ReadEnded(response)
			if err != nil {
				return err
			}
			for _, client := range clients {
				left[client] = true
			}
		}
	}
	return nil
}
