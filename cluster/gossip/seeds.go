package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// joinPauseMin and joinPauseMax are the backoff of joining: soon after the
	// start, because all nodes start together, and for ever, because it also
	// heals a cluster that has split and brings back a node whose name was still
	// taken.
	joinPauseMin = 250 * time.Millisecond
	joinPauseMax = 15 * time.Second
	// joinPatience is the pause from which on a seed that does not answer is told: nodes
	// that start together have found each other by then, about as long after the start.
	joinPatience = 8 * time.Second
	// joinPauseAlone is the longest pause of a node that looks for others and has none: when all nodes have new
	// addresses, they find each other soon after the name server knows.
	joinPauseAlone = 4 * time.Second
	// addressesMax is how many addresses of a name are tried at a time: one that is reached tells of all others.
	addressesMax = 3
)

// seedError says why a seed was not reached.
type seedError struct {
	seed, why string
	sure      bool // waiting does not help
}

// joinSeeds contacts every seed, again and again.
func (g *Gossip) joinSeeds(ctx context.Context) {
	told := map[string]string{}
	for pause := joinPauseMin; ; pause = retry.Next(pause, joinPauseMin, joinPauseMax) {
		reached := 0
		var failed []seedError
		for _, seed := range g.cfg.Seeds {
			if ctx.Err() != nil {
				return
			}
			switch err := g.joinSeed(ctx, seed); {
			case err == nil:
				reached++
				delete(told, seed)
			case err.why != "":
				failed = append(failed, *err)
			}
		}
		var trouble []string
		for _, f := range failed {
			if !f.sure && (reached > 0 || pause < joinPatience) {
				continue
			}
			trouble = append(trouble, f.seed+": "+f.why)
			if told[f.seed] != f.why {
				told[f.seed] = f.why
				g.logger.Warn("seed unreachable, retrying", "seed", f.seed, "err", f.why)
			}
		}
		if reached > 0 {
			trouble = nil
		}
		g.mu.Lock()
		g.trouble = strings.Join(trouble, "; ")
		g.mu.Unlock()
		wait := pause
		if len(failed) > 0 && len(g.Peers()) == 0 {
			wait = min(pause, joinPauseAlone)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// Trouble says why this node finds no other, "" when it does or has not tried for long.
func (g *Gossip) Trouble() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if m.State != Dead {
			return ""
		}
	}
	return g.trouble
}

// joinSeed is nil for a seed of which an address was reached, and says nothing about this node itself.
func (g *Gossip) joinSeed(ctx context.Context, seed string) *seedError {
	addrs, err := g.addresses(ctx, seed)
	if err == nil && len(addrs) == 0 {
		return &seedError{}
	}
	if err == nil && g.addr.IP.IsLoopback() && !addrs[0].Addr().IsLoopback() {
		g.metrics.joins.WithLabelValues("failed").Inc()
		return &seedError{seed, fmt.Sprintf("this node advertises %s, which the seed cannot reach: set a routable address in cluster.gossip or cluster.advertise (/etc/hosts often maps a machine's own name to loopback)", g.addr.IP), true}
	}
	if err == nil {
		var texts []string
		for _, a := range addrs {
			texts = append(texts, a.String())
		}
		_, err = g.list.Join(texts) // nil if one was reached
	}
	if err == nil {
		g.metrics.joins.WithLabelValues("reached").Inc()
		return nil
	}
	g.metrics.joins.WithLabelValues("failed").Inc()
	g.logger.Debug("seed unreachable", "seed", seed, "err", err)
	why, sure := explain(err)
	return &seedError{seed, why, sure}
}

// addresses are some of those that a seed stands for now, by chance, without this node's own.
func (g *Gossip) addresses(ctx context.Context, seed string) ([]netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(seed)
	if err != nil {
		return nil, err
	}
	if host == "" {
		return nil, fmt.Errorf("%q has no host", seed)
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return nil, err
	}
	ips, err := g.cfg.lookUp(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	self := netip.AddrPortFrom(g.addr.AddrPort().Addr().Unmap(), uint16(g.addr.Port))
	other := func(ip netip.Addr) bool { return ip.Unmap().Is4() != self.Addr().Is4() }
	if alike := slices.DeleteFunc(slices.Clone(ips), other); len(alike) > 0 {
		ips = alike // those of the other family are the same nodes again
	}
	var out []netip.AddrPort
	for _, i := range rand.Perm(len(ips)) {
		if a := netip.AddrPortFrom(ips[i].Unmap(), uint16(port)); a != self && len(out) < addressesMax {
			out = append(out, a)
		}
	}
	return out, nil
}

// What memberlist v0.7.0 says when both ends do not speak alike. It has no error values;
// TestCausesOfSeedsThatCannotBeReached fails when it says something else.
const (
	errOtherKey     = "no installed keys could decrypt"
	errNotEncrypted = "remote state is not encrypted"
	errOtherCluster = "correct the seeds" // ours, see admit
)

// explain says what an operator can do about err, and whether nothing else helps.
func explain(err error) (why string, sure bool) {
	text := obs.OneLine(err.Error())
	has := func(parts ...string) bool {
		for _, p := range parts {
			if strings.Contains(text, p) {
				return true
			}
		}
		return false
	}
	switch {
	case errors.As(err, new(*net.DNSError)):
		return fmt.Sprintf("its name does not resolve on this machine (%v): check the seed address and DNS", err), false
	case has(errOtherKey):
		return "it has a different cluster.secret: use the same secret on every node", true
	case has(errOtherCluster):
		_, reason, _ := strings.Cut(text, "node ")
		return "node " + reason, true
	case has(errNotEncrypted):
		return "another service is listening there: use a node's cluster.gossip address, not its cluster.listen address", true
	case has("connection refused"):
		return "nothing is listening there: start that node, or correct the seed; if it is running, its cluster.gossip is a different address, possibly loopback", false
	case has("dial tcp"):
		_, why, _ := strings.Cut(text, "dial tcp")
		return fmt.Sprintf("unreachable (dial tcp%s): check that the machine is up and that firewalls allow TCP and UDP", why), false
	case has("EOF", "reset by peer", "i/o timeout", "larger than limit", "invalid msgType"):
		return "the service there does not speak gossip: use a node's cluster.gossip address", false
	}
	return text, false
}
