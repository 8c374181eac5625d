package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// DeviceTags manages the additional tags that name the device in line protocol and remote write.
type DeviceTags interface {
	DeviceTags(context.Context) ([]string, error)
	// SetDeviceTags replaces the tags, and waits until all reachable nodes use them. It returns ErrInvalid for an invalid
	// tag.
	SetDeviceTags(ctx context.Context, tags []string) error
}

func (s *Server) deviceTagRoutes() {
	setting := s.backend.DeviceTags
	if setting == nil {
		return
	}
	const path = "/api/v1/device-tags"
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-tags", Method: http.MethodGet, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Get the additional device tags of line protocol and remote write",
	}, func(ctx context.Context, _ *params) (v1.DeviceTags, error) {
		tags, err := setting.DeviceTags(ctx)
		return v1.DeviceTags{Tags: notNil(tags)}, err
	})
	receive(s, rbac.Operator, huma.Operation{
		OperationID: "set-device-tags", Method: http.MethodPut, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Replace the additional device tags on all nodes", Description: "Stored readings keep their device.",
	}, func(ctx context.Context, in *v1.DeviceTags) (v1.DeviceTags, error) {
		err := s.reviewed(ctx, "device-tags", "", in, func() error { return setting.SetDeviceTags(ctx, in.Tags) })
		return v1.DeviceTags{Tags: notNil(in.Tags)}, err
	})
}
