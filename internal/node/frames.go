package node

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
)

// The kinds of frames between nodes, besides those of package transport.
const (
	streamSegments = mux.KindApplication + 2 // store segments a replica lacks
	frameMeta      = mux.KindUrgent + 0      // a request to the meta group
	frameAnomaly   = mux.KindUrgent + 1      // anomaly events, one way
	frameMark      = mux.KindUrgent + 9      // the position of the sender's log, one way
)

// metaForwarder implements meta.Forwarder.
type metaForwarder struct{ *mux.Mux }

// Forward implements meta.Forwarder.
func (p metaForwarder) Forward(ctx context.Context, peer string, body []byte) ([]byte, error) {
	return p.Mux.Call(ctx, peer, frameMeta, meta.Group, body)
}
