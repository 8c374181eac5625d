package host

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/store/postgres"
)

// isolatedDocument marks an isolated copy. It is part of the cluster's first entry, and is never removed.
const isolatedDocument = "isolated"

// IsolationNotice describes an isolated copy to its operator.
const IsolationNotice = "this cluster is an isolated copy: it refuses devices, sends no notifications or commands, " +
	"runs no jobs, rollouts or connectors, and only reads the bucket; for production, restore onto empty nodes without --isolated"

// ErrIsolated refuses a request that would act outside an isolated copy.
var ErrIsolated = conflict("this cluster is an isolated copy, restored with --isolated or started with cluster.isolated")

// Isolated reports whether a cluster was restored for a rehearsal.
func Isolated(st *meta.State) bool { return st.Settings[kind].Texts[isolatedDocument] != "" }

// checkDatabase keeps an isolated copy from a database that may be in production.
func (s *Service) checkDatabase(ctx context.Context, isolated bool) error {
	if !isolated || s.Database == nil {
		return nil
	}
	identity, err := postgres.Identity(ctx, *s.Database)
	if err != nil {
		return unavailable(fmt.Errorf("identify the database: %w", err))
	}
	if err := agreement.CheckRehearsal(identity); err != nil {
		return conflict("%w", err)
	}
	return nil
}

// firmwareInBucket is false for an isolated or paused cluster, which keeps firmware and models on its nodes.
func (s *Service) firmwareInBucket() bool {
	st := s.Meta.State()
	return s.FirmwareInBucket && !Isolated(st) && !Paused(st)
}
