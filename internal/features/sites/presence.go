package sites

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
)

// presence is the part of a site's state that changes with every packet. It lives in the memory of the site's node.
type presence struct {
	Created int64  // as in Site
	Node    string // "" after the connection has ended
	Heard   int64  // microseconds
	Backlog uint64
	Version uint64 // of the record; a later connection has a higher one
}

var askPresence = noderpc.Method[struct{}, map[string]presence]{Name: "site-presence"}

// presenceTimeout bounds the wait for a stalled node.
const presenceTimeout = 3 * time.Second

func (c *Conn) presence(node string) presence {
	return presence{c.created, node, c.heard.Load(), c.backlog.Load(), c.version.Load()}
}

// latest prefers an open connection, and then the later one.
func (p presence) latest(other presence) presence {
	if cmp.Or(cmp.Compare(min(len(p.Node), 1), min(len(other.Node), 1)), cmp.Compare(p.Created, other.Created), cmp.Compare(p.Version, other.Version)) > 0 {
		return p
	}
	return other
}

func (s *Service) localPresence() map[string]presence {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := maps.Clone(s.ended)
	for c := range s.conns {
		out[c.site] = out[c.site].latest(c.presence(s.deps.Node))
	}
	return out
}

// presence asks all reachable nodes. The sites of a node that does not answer are missing.
func (s *Service) presence(ctx context.Context) map[string]presence {
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
	defer cancel()
	out, all := map[string]presence{}, *s.all.Load()
	for _, answer := range askPresence.AskAll(ctx, s.deps.Nodes, s.deps.Peers(), struct{}{}) {
		for id, p := range answer.Value {
			if p.Created == all[id].Created {
				out[id] = out[id].latest(p)
			}
		}
	}
	return out
}
