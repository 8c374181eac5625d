package shard

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/shard/machine"
)

// Lead runs one tick of a new leader's copier. It serves a test that imports the table of settings, which imports this package.
func Lead(ctx context.Context, m *machine.Machine, group settings.Group, copies []*Copy, propose func(context.Context, []byte) error) {
	deps := Deps{Meta: group, Copies: copies}
	c := copier{clusterSettings: deps.clusterSettings(), logger: quiet(), machine: m, propose: propose}
	c.step(ctx, 1, time.Now())
}
