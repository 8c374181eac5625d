package restraint

import (
	"net"
	"net/netip"
	"time"
)

type block struct {
	name    string
	network netip.Prefix
	end     time.Time
}

type blockSet struct {
	clients  map[string]block // the latest end of each
	networks []block
}

// UseBlocks puts the valid documents in force for new connections.
func (e *Enforcer) UseBlocks(texts map[string]string) error {
	specs, err := Decode[Block](texts)
	set := &blockSet{clients: map[string]block{}}
	for name, spec := range specs {
		b := block{name: name, network: spec.Network(), end: spec.End()}
		if spec.Client == "" {
			set.networks = append(set.networks, b)
		} else if b.end.After(set.clients[spec.Client].end) {
			set.clients[spec.Client] = b
		}
	}
	e.blocks.Store(set)
	return err
}

// Blocked returns the name and the end of a block that applies at a time, or "". e may be nil.
func (e *Enforcer) Blocked(client string, remote net.Addr, now time.Time) (name string, end time.Time) {
	if e == nil {
		return "", end
	}
	set := e.blocks.Load()
	if set == nil {
		return "", end
	}
	if b := set.clients[client]; now.Before(b.end) {
		return b.name, b.end
	}
	if len(set.networks) == 0 || remote == nil {
		return "", end
	}
	from, _ := netip.ParseAddrPort(remote.String()) // no network contains the zero value
	address := from.Addr().Unmap().WithZone("")
	for _, b := range set.networks {
		if b.network.Contains(address) && now.Before(b.end) {
			return b.name, b.end
		}
	}
	return "", end
}
