package node

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
)

// openCleanup makes the worker that applies the cleanup setting.
func (n *node) openCleanup() {
	n.cleanup = cleanup.New(n.logger, cleanup.Deps{
		Shards:     n.router,
		Count:      func() uint32 { return n.meta.State().Shards },
		Active:     n.cleansUp,
		Setting:    func() string { return n.meta.State().Settings[cleanup.Kind].Texts[cleanup.Kind] },
		Retention:  n.retentionLimit,
		EndWaiting: n.jobs.EndWaiting,
		RemoveTokens: func(ctx context.Context, before time.Time) (int, error) {
			return n.services.identity.RemoveExpiredTokens(ctx, before) // the service is created later
		},
		Now: func() time.Time { return n.sys.clock.Wall(time.Now()) },
	})
}

// cleansUp is false after a restore or rollback until an operator resumes, because devices seem silent then. It is also false
// while readings move to another store, and while the cluster does not agree on the time.
func (n *node) cleansUp() bool {
	state := n.meta.State()
	restored := n.withheldBefore() != 0 || n.isolated() || state.Settings[retention.Kind].Texts[retention.Paused] != ""
	return n.meta.IsLeader() && n.serving.Load() && n.sys.clock.Sure() && !restored && !n.migration.Active()
}
