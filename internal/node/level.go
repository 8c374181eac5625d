package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// reachMinimum raises the data of an old release to feature.Minimum. No replica, listener for devices or service may start before.
func (n *node) reachMinimum(ctx context.Context) error {
	if n.meta.State().Feature < feature.Minimum {
		n.waiting.Store(&wait{"the cluster is being raised from the feature level of an earlier release", time.Now().Add(joinQuickly)})
		defer n.waiting.Store(nil)
	}
	if err := n.meta.RaiseToMinimum(ctx); err != nil {
		return err
	}
	close(n.atMinimum)
	return nil
}

// databaseStart returns postgres.Config.Start. A node with the data of an old release leaves the database alone until it knows that
// no node of that release writes there.
func (n *node) databaseStart() <-chan struct{} {
	if n.identity.ClusterID() == "" || n.identity.Level() >= feature.Minimum {
		return nil
	}
	return n.atMinimum
}

// followLevel keeps the cluster's feature level in the data directory, says in the log what it is, and ends a node that
// does not know it: one that was started in the moment in which an upgrade was finished.
func (n *node) followLevel(ctx context.Context) {
	for said := uint32(0); ; {
		changed := n.meta.Watch()
		st := n.meta.State()
		if st.Feature > feature.Latest {
			n.fail(fmt.Errorf("the cluster is newer than this program: it is at feature level %d, sluice %s supports %d; start this node with the same release as the others", st.Feature, n.version, feature.Latest))
			return
		}
		// The release before is turned away by the leader of the meta group, with better words than it finds for a sealed
		// directory. But started on all nodes at once it leads itself, and would skip the entries that it does not know.
		seal := st.Decisions > 0 || len(st.Moves) > 0
		if err := n.identity.Reach(st.Feature, n.version, seal); err != nil {
			n.logger.Warn("cannot record the feature level in the data directory, retrying on the next change", "err", err)
		}
		if st.Feature > said && st.Feature < feature.Latest {
			n.logger.Info("the upgrade is not finished, so nodes can still be rolled back to the previous release; "+feature.Remedy,
				"feature_level", st.Feature, "known", feature.Latest, "waiting", strings.Join(feature.Between(st.Feature, feature.Latest), "; "))
		} else if st.Feature > said && said > 0 {
			n.logger.Info("the upgrade is finished", "feature_level", st.Feature)
		}
		said = st.Feature
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
