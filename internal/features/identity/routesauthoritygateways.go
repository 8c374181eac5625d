package identity

import (
	"context"
	"fmt"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// gatewaysNamed bounds the IDs in a refusal.
const gatewaysNamed = 20

// checkGateways refuses to switch the CA while that would lock gateways out.
func (s *routes) checkGateways(ctx context.Context, req *v1.ReplacementRequest) error {
	if req.Step != "switch" || req.Force {
		return nil
	}
	away, err := s.service.Sites.Untrusting(ctx)
	if err != nil {
		return fmt.Errorf("check the gateways, which --force omits: %w", err)
	}
	if len(away) == 0 {
		return nil
	}
	return fmt.Errorf("gateways that have been offline since begin, and would have to enroll again: %d (%s): wait for them, or add --force: %w",
		len(away), strings.Join(away[:min(len(away), gatewaysNamed)], ", "), v1.ErrConflict)
}
