package node

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// stopNotice says that a node stops on purpose, or that it runs again.
type stopNotice struct {
	Node     telemetry.NodeID
	Stopping bool
}

var tellStop = noderpc.Method[stopNotice, struct{}]{Name: "planned-stop"}

// stopNoticeTimeout keeps a stalled peer from delaying the stop.
const stopNoticeTimeout = time.Second

func (n *node) noteStop(_ context.Context, notice stopNotice) (struct{}, error) {
	if notice.Stopping {
		n.stops.Stopping(notice.Node, time.Now())
	} else {
		n.stops.Started(notice.Node)
	}
	return struct{}{}, nil
}

// announceStop tells all nodes, because any of them may send the notifications. One that misses it reports the stop as a failure.
func (n *node) announceStop(stopping bool) {
	ctx, cancel := context.WithTimeout(context.Background(), stopNoticeTimeout)
	defer cancel()
	var connected []string
	for _, peer := range n.gossip.Peers() {
		if n.mux.Connected(peer) {
			connected = append(connected, peer)
		}
	}
	tellStop.AskAll(ctx, n.nodes, connected, stopNotice{n.identity.Node(), stopping})
}
