package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Upgrades finishes rolling upgrades.
type Upgrades interface {
	// FinishUpgrade raises the cluster's feature level to that of its nodes, for good. ErrConflict while one of them
	// runs another release or does not answer.
	FinishUpgrade(context.Context) (v1.Upgraded, error)
}

func (s *Server) upgradeRoutes() {
	if s.backend.Upgrades == nil {
		return
	}
	register(s, rbac.Admin, huma.Operation{
		OperationID: "finish-upgrade", Method: http.MethodPost, Path: "/api/v1/cluster/upgrade", DefaultStatus: http.StatusOK,
		Summary: "Finish an upgrade by raising the feature level; nodes can no longer be downgraded afterwards",
	}, func(ctx context.Context, _ *params) (v1.Upgraded, error) {
		return s.backend.Upgrades.FinishUpgrade(ctx)
	})
}
