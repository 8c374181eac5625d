package node

import (
	"context"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster/noderpc"
)

// askContention is sent by a node with a busy connection, see broker/DESIGN.md.
var askContention = noderpc.Method[struct{}, broker.Contention]{Name: "contention"}

func (n *node) serveContention(b *broker.Broker) {
	askContention.Handle(n.nodes, func(context.Context, struct{}) (broker.Contention, error) { return b.Contention(), nil })
}

// peerContention counts a node that does not answer as one without quiet clients.
func (n *node) peerContention(ctx context.Context) (highest broker.Contention) {
	var others []string
	for _, peer := range n.meta.Peers() {
		if peer != n.identity.Peer() && n.mux.Connected(peer) {
			others = append(others, peer)
		}
	}
	for _, a := range askContention.AskAll(ctx, n.nodes, others, struct{}{}) {
		highest = max(highest, a.Value)
	}
	return highest
}
