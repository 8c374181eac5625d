package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/mux"
)

// refusalLasts is when a refusal is no longer that of a node which starts or stops.
const refusalLasts = 10 * time.Second

// Refusals are the peers that answer, but with which there is no connection: TLS on one side
// only, a certificate that has expired.
type Refusals struct {
	mu sync.Mutex
	by map[string]refusal // by peer
}

type refusal struct {
	since time.Time
	why   string
}

// remedy completes the alarm about a certificate.
func (r refusal) remedy() string {
	if !strings.Contains(r.why, "certificate") {
		return ""
	}
	return ". If a node has credentials that the cluster no longer trusts, stop it, run `sluice nodes evict` and `sluice cluster invite` for it, " +
		"and start it with --join, an empty data directory and no cluster.credentials"
}

// Untrusted lists the peers whose certificates are of an authority that this node does not know.
func (r *Refusals) Untrusted() (peers []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for peer, why := range r.by {
		if strings.Contains(why.why, "signed by unknown authority") { // x509.UnknownAuthorityError; a refusal carries only text
			peers = append(peers, peer)
		}
	}
	return peers
}

// Observe hears what the mux says of a peer.
func (r *Refusals) Observe(e mux.Event, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e.Kind {
	case mux.Up:
		delete(r.by, e.Peer)
	case mux.Refused:
		first, again := r.by[e.Peer]
		if !again {
			first.since = now
		}
		if r.by == nil {
			r.by = map[string]refusal{}
		}
		r.by[e.Peer] = refusal{first.since, reasonOf(e.Err)}
	}
}

// reasonOf is what a peer has said, or this node found, without whom it is about.
func reasonOf(err error) string {
	if refused := (*mux.RefusedError)(nil); errors.As(err, &refused) {
		return strings.Trim(refused.Reason, `"`)
	}
	return err.Error()
}

// Alarms are about those by or of the members that are alive.
func (r *Refusals) Alarms(members []gossip.Member, now time.Time) (out []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for peer, why := range r.by {
		i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Peer == peer })
		if i < 0 || members[i].State == gossip.Dead { // replaced, or gone
			delete(r.by, peer)
		} else if now.Sub(why.since) > refusalLasts {
			out = append(out, fmt.Sprintf("no connection to node %s: %s%s", members[i].Node, why.why, why.remedy()))
		}
	}
	slices.Sort(out)
	return out
}
