package node

import (
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/telemetry"
)

// member is nil when this node is part of the cluster and takes clients.
func (n *node) member() error {
	st := n.meta.State()
	switch {
	case !st.Initialized() && n.clusterExists():
		return errors.New("the node is waiting to join the cluster")
	case !st.Initialized():
		return errors.New("the cluster is not initialised: run `sluice cluster init` once")
	case n.backups.Waits() != "":
		return errors.New(n.backups.Waits())
	case n.drained.Load():
		return errors.New("the node is drained")
	case n.draining.Load():
		return errors.New("the node is draining")
	case !n.serving.Load():
		return errors.New("the node is starting")
	}
	return nil
}

// ready is nil when this node takes publishes, every shard it knows has a leader, and the
// replicas here have applied their log.
func (n *node) ready() error {
	if err := n.member(); err != nil {
		return err
	}
	if err := n.admission.Ready(); err != nil {
		return err
	}
	st := n.meta.State()
	missing := 0
	for id := range st.Shards {
		if n.router.Leader(telemetry.ShardID(id)) == "" {
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d shards have no leader", missing, st.Shards)
	}
	if replaying := n.host.Replaying(); replaying > 0 {
		return fmt.Errorf("%d local replicas are still applying their log", replaying)
	}
	if t := n.storeAlarm(); t != "" {
		return &apitype.ReadyButError{Cause: t}
	}
	return nil
}
