package node

import (
	"context"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// ticketsEvery is how often nodes tell each other their keys of session tickets, ticketsAgain how soon if one could
	// not be reached.
	ticketsEvery = time.Minute
	ticketsAgain = 5 * time.Second
)

// ticketKeys tells a node those that another one knows, and is answered with its own.
var ticketKeys = noderpc.Method[[]byte, []byte]{Name: "tickets"}

func (n *node) answerTickets() {
	ticketKeys.Handle(n.nodes, func(_ context.Context, theirs []byte) ([]byte, error) {
		if err := n.tickets.Learn(theirs, clock.Now()); err != nil {
			return nil, err
		}
		return n.tickets.Sealed()
	})
}

// shareTickets sees to it that clients resume their TLS sessions on every node, until ctx ends. What fails costs clients a
// whole handshake.
func (n *node) shareTickets(ctx context.Context) {
	for {
		if err := n.tickets.Turn(clock.Now()); err != nil {
			n.logger.Warn("TLS session tickets will not survive a restart", "err", err)
		}
		pause := ticketsEvery
		if !n.exchangeTickets(ctx) {
			pause = ticketsAgain
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// exchangeTickets reports whether all nodes that know of such keys have answered.
func (n *node) exchangeTickets(ctx context.Context) bool {
	ours, err := n.tickets.Sealed()
	if err != nil {
		return true // for good
	}
	ctx, cancel := context.WithTimeout(ctx, ticketsAgain)
	defer cancel()
	everybody := true
	for _, a := range ticketKeys.AskAll(ctx, n.nodes, n.meta.Peers(), ours) {
		if a.Err == nil {
			a.Err = n.tickets.Learn(a.Value, clock.Now())
		}
		everybody = everybody && (a.Err == nil || errors.Is(a.Err, noderpc.ErrUnknown))
	}
	return everybody
}
