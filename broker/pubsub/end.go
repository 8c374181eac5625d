package pubsub

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// End ends the session of a client, connected or not, as a clean start does: its subscriptions and its queue are gone, and
// a will that it has is due at once. identity is that of the session. The operations are
// those of any client, so that every version of a node has the same state afterwards.
func (h *Hub) End(ctx context.Context, client, identity string) error {
	got, err := h.Connect(ctx, session.Connect{Client: client, Identity: identity, Clean: true}, nil)
	if err != nil {
		return err
	}
	a := make(await, 1)
	h.submitFor(client, session.AppendDisconnect(nil, session.Ref{Client: client, Epoch: got.Epoch}, false, 0, 0, 0), a.done)
	if _, err = a.wait(ctx); errors.Is(err, session.ErrFenced) {
		return nil // the client is back, with a new session
	}
	return err
}
