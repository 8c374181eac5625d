package node

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// segmentPeers is the other nodes as package repair wants them.
type segmentPeers struct{ n *node }

func (p segmentPeers) Replicas(id telemetry.ShardID) []string {
	return slices.DeleteFunc(p.n.meta.Replicas(id), func(peer string) bool { return peer == p.n.identity.Peer() })
}

func (p segmentPeers) Connected(peer string) bool { return p.n.mux.Connected(peer) }

func (p segmentPeers) Open(ctx context.Context, peer string, id telemetry.ShardID, want []byte) (io.ReadWriteCloser, error) {
	return p.n.mux.OpenStream(ctx, peer, streamSegments, rpc.GroupOf(id), want)
}

func (p segmentPeers) Durable(ctx context.Context, id telemetry.ShardID) (map[string]uint64, error) {
	views, err := p.n.router.Status(ctx, false)
	out := map[string]uint64{}
	for peer, replicas := range views {
		for _, r := range replicas {
			if r.Shard == id {
				out[peer] = r.Durable
			}
		}
	}
	return out, err
}

// serveSegments gives peers the segments they ask for.
func (n *node) serveSegments() {
	n.mux.HandleStream(streamSegments, func(from string, group uint32, want []byte, s io.ReadWriteCloser) {
		id := rpc.ShardOfGroup(group)
		if err := errors.Join(n.stores.files.Send(context.Background(), s, id, want), s.Close()); err != nil {
			n.logger.Warn("cannot send segments", "peer", from, "shard", id, "err", err)
		}
	})
}
