package node

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/features/backup/backupwatch"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const expectBackupsInterval = 5 * time.Second

// servesNetwork reports whether other machines can reach a listener.
func (c *Config) servesNetwork() bool {
	return slices.ContainsFunc(c.listeners(), func(l listener) bool {
		host, _, err := net.SplitHostPort(l.addr)
		return err == nil && !hostAddr(host).IsLoopback()
	})
}

// expectBackups makes a cluster with network listeners expect a daily backup. It returns once the cluster has an expectation.
func (n *node) expectBackups(ctx context.Context) {
	if n.sys.listen != nil || n.isolated() || !n.cfg.servesNetwork() { // a simulated network has no users
		return
	}
	expect := func(text string) (string, error) {
		return backupwatch.Expect(text, n.identity.ClusterID(), time.Now()), nil
	}
	for retry.Wait(ctx, expectBackupsInterval) {
		state := n.meta.State()
		text := state.Settings[backupwatch.Name].Texts[backupwatch.Name]
		if next, _ := expect(text); next == text {
			return
		}
		if state.Feature < feature.Version14 { // earlier releases do not report single backups
			continue
		}
		if err := n.settings.Change(ctx, backupwatch.Name, backupwatch.Name, expect); err != nil {
			n.logger.Debug("cannot store the expectation of a backup", "err", err)
		}
	}
}
