package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/telemetry"
)

// decideCut is how long an act waits while a quorum cannot be reached: a connection
// that breaks and comes back takes less.
const decideCut = time.Second

// Operator carries out what an operator decides about the cluster. Its errors are those of package api/v1.
type Operator struct {
	Self string // peer id of this node
	Meta interface {
		Voters() []string
		Propose(context.Context, meta.Command) error
		Sync(context.Context) error
		Init(context.Context, meta.InitSpec) error
	}
	Members   func() []gossip.Member // that are known, this one included
	Connected func(peer string) bool
	// InitClosed makes a new or restored cluster closed.
	InitClosed bool
	// CloseAPI and CloseDevices make a new cluster require credentials. A restored one keeps the settings of its backup.
	CloseAPI, CloseDevices bool
	// Joining, unless nil, reports whether this node does not know yet which credentials its cluster requires.
	Joining func() bool
}

// Decide commits an operator's command in the meta group, or says within seconds why that
// is not possible. Nothing is proposed while there is no quorum, so that it has no effect
// later, when nobody expects it any more. It then waits for this node's replica, so that the
// operator's next request to this node sees the change.
func (o *Operator) Decide(ctx context.Context, c meta.Command) error {
	if o.Joining != nil && o.Joining() {
		return &apitype.UnavailableError{Reason: "nothing was changed: the cluster is not initialised, or this node has not joined it yet"}
	}
	if err := o.AwaitQuorum(ctx); err != nil {
		return err
	}
	if err := httpapi.Recheck(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, coordinator.DecisionTimeout)
	defer cancel()
	err := o.Meta.Propose(ctx, c)
	switch {
	case err == nil:
		_ = o.Meta.Sync(ctx) // the command is committed even if this replica lags past the timeout
	case errors.Is(err, context.DeadlineExceeded):
		why := o.NoQuorum()
		if why == "" {
			why = "no cluster leader is responding, although a quorum is reachable: an election may be in progress"
		}
		return &apitype.UnavailableError{Reason: why + "; the outcome is unknown, and it is safe to retry"}
	case errors.Is(err, meta.ErrFeature), errors.Is(err, meta.ErrVersion):
		return fmt.Errorf("%w: %w", v1.ErrConflict, err)
	case errors.Is(err, meta.ErrInvalid):
		return fmt.Errorf("%w: %w", v1.ErrInvalid, err)
	}
	return err
}

// AwaitQuorum fails if this node reaches no majority of the meta group within a second.
func (o *Operator) AwaitQuorum(ctx context.Context) error {
	for began := time.Now(); o.NoQuorum() != ""; {
		if time.Since(began) >= decideCut {
			return &apitype.UnavailableError{Reason: "nothing was changed: " + o.NoQuorum()}
		}
		select {
		case <-ctx.Done():
			return &apitype.UnavailableError{Reason: "nothing was changed: " + o.NoQuorum(), Err: ctx.Err()}
		case <-time.After(decideCut / 10):
		}
	}
	return nil
}

// NoQuorum says who is missing where this node cannot reach a majority of the meta group's
// voters; "" when it can, or does not know them.
func (o *Operator) NoQuorum() string {
	voters := o.Meta.Voters()
	var away []string
	for _, peer := range voters {
		if peer == o.Self || o.Connected(peer) {
			continue
		}
		name := peer
		if id, _, err := cluster.SplitPeer(peer); err == nil {
			name = string(id)
		}
		away = append(away, name)
	}
	if there := len(voters) - len(away); len(voters) == 0 || 2*there > len(voters) {
		return ""
	}
	return fmt.Sprintf("the cluster has no quorum: %d of %d voting nodes are reachable, no response from %s: start them, or see `sluice cluster recover --help` if their disks are lost", len(voters)-len(away), len(voters), strings.Join(away, ", "))
}

const shardsMax = meta.ShardsMax

// Init makes the cluster out of the nodes that are alive, or of those the request names.
func (o *Operator) Init(ctx context.Context, req v1.InitRequest) error {
	if req.Shards == 0 || req.Shards > shardsMax {
		return fmt.Errorf("invalid shard count %d: use 1 to %d (24 for three nodes): %w", req.Shards, shardsMax, v1.ErrInvalid)
	}
	spec := meta.InitSpec{Shards: req.Shards, Replicas: req.Replicas, Settings: o.initialSettings()}
	if spec.Replicas == 0 {
		spec.Replicas = meta.ReplicasDefault // a cluster with fewer nodes gets them as it grows
	}
	var err error
	if spec.Defaults, err = newClusterSettings(); err != nil {
		return err
	}
	if spec.Nodes, err = o.Founders(req.Nodes); err != nil {
		return err
	}
	err = o.Meta.Init(ctx, spec)
	if errors.Is(err, meta.ErrInitialized) {
		return fmt.Errorf("%w: %w", v1.ErrConflict, err)
	}
	return err
}

// Founders are the first members of a cluster: these nodes, or without any all that are alive.
func (o *Operator) Founders(want []telemetry.NodeID) (nodes []meta.Node, err error) {
	alive := map[telemetry.NodeID]gossip.Member{}
	for _, m := range o.Members() {
		if m.ClusterID != "" && m.Peer != o.Self { // it may be too busy to say so when it is asked
			return nil, fmt.Errorf("%w: %w (node %s belongs to cluster %s)", v1.ErrConflict, meta.ErrInitialized, m.Node, m.ClusterID)
		}
		if m.State == gossip.Alive {
			alive[m.Node] = m
		}
	}
	if len(want) == 0 {
		for id := range alive {
			want = append(want, id)
		}
	}
	slices.Sort(want)
	for _, id := range want {
		m, ok := alive[id]
		if !ok {
			return nil, fmt.Errorf("node %s is not alive: start it first, or omit it: %w", id, v1.ErrInvalid)
		}
		_, incarnation, err := cluster.SplitPeer(m.Peer)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, meta.Node{ID: id, Incarnation: incarnation, Zone: m.Zone, Mux: m.Mux, MQTT: m.MQTT, HTTP: m.HTTP})
	}
	return nodes, nil
}

// newClusterSettings are the settings with which a cluster begins.
func newClusterSettings() (map[string]meta.Documents, error) {
	text, err := (&detection.Settings{EndAfter: anomaly.EndAfterUsual}).Text()
	return map[string]meta.Documents{detection.Kind: {Version: 1, Texts: map[string]string{detection.Document: text}}}, err
}
