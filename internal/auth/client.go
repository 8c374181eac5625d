package auth

import "net/netip"

// Client is who connects to the broker.
type Client struct {
	Identity  string // as its credential names it; "" is nobody in particular
	Device    string // id of the device that it is; "" if it is none
	Claim     string // with which it wants to become one, see package internal/features/identity/provision
	ID        string // client id
	Assigned  bool   // the broker has chosen the id
	Tentative bool   // it has not proven yet who it is
	Address   netip.Addr
	// Policies are documents that say all that it may do on this connection, nil: those of the cluster do. What the
	// cluster denies is denied in any case.
	Policies []string
}

// Action is what a client wants to do.
type Action uint8

// The actions. Connect is about a client id, Subscribe about a filter, the others are about topics. A retained
// message needs Publish and Retain, and each message for a client Receive.
const (
	Connect Action = iota
	Publish
	Retain
	Subscribe
	Receive

	// Store is about the topic of a mapped message, and covers its readings for any device. It is not among Actions.
	Store
)

// Actions are their names.
var Actions = [...]string{"connect", "publish", "retain", "subscribe", "receive"}

func (a Action) String() string {
	if a == Store {
		return "store"
	}
	return Actions[a]
}
