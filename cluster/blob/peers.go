package blob

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/noderpc"
)

var (
	pieceMethod = noderpc.Method[Piece, []byte]{Name: "firmware-piece", Bulk: true}
	fetchMethod = noderpc.Method[Ref, struct{}]{Name: "firmware-fetch", Bulk: true}
	heldMethod  = noderpc.Method[struct{}, []string]{Name: "firmware-held", Bulk: true}
)

// Cluster implements Peers with requests to nodes.
type Cluster struct {
	RPC  *noderpc.Nodes
	List func() []Node
}

// Serve answers the other nodes from a store.
func (c Cluster) Serve(s *Store) {
	pieceMethod.Handle(c.RPC, s.Piece)
	fetchMethod.Handle(c.RPC, func(ctx context.Context, ref Ref) (struct{}, error) { return struct{}{}, s.Fetch(ctx, ref) })
	heldMethod.Handle(c.RPC, func(context.Context, struct{}) ([]string, error) { return s.Held(), nil })
}

// Nodes implements Peers.
func (c Cluster) Nodes() []Node { return c.List() }

// Piece implements Peers.
func (c Cluster) Piece(ctx context.Context, peer string, p Piece) ([]byte, error) {
	return pieceMethod.Ask(ctx, c.RPC, peer, p)
}

// Fetch implements Peers.
func (c Cluster) Fetch(ctx context.Context, peer string, ref Ref) error {
	_, err := fetchMethod.Ask(ctx, c.RPC, peer, ref)
	return err
}

// Held implements Peers.
func (c Cluster) Held(ctx context.Context, peer string) ([]string, error) {
	return heldMethod.Ask(ctx, c.RPC, peer, struct{}{})
}
