package fitness

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Member is a node of the cluster.
type Member struct {
	ID        telemetry.NodeID
	Zone      telemetry.Zone
	Peer      string // its name in the transport
	Available bool   // it is neither draining nor short of disk space
}

// Evidence is the input of a verdict.
type Evidence struct {
	Self     telemetry.NodeID
	Members  []Member
	Reports  map[telemetry.NodeID]*Report // including that of Self
	Override Override
}

// Grade is the verdict on one node.
type Grade uint8

// The grades.
const (
	Fit Grade = iota
	// Following is the other end of an unfit node's broken link. It keeps its clients, but leaves leadership to the nodes
	// that reach both ends, so that all replicas stay current and clients without a balancer are served.
	Following
	// Unfit nodes neither lead nor pass the load balancer's check.
	Unfit
)

// Verdict has the grade of each node that is not Fit.
type Verdict map[telemetry.NodeID]Grade

// sameUnfit reports whether two verdicts differ at most in their followers.
func (v Verdict) sameUnfit(other Verdict) bool {
	for _, verdict := range [...]Verdict{v, other} {
		for id := range verdict {
			if (v[id] == Unfit) != (other[id] == Unfit) {
				return false
			}
		}
	}
	return true
}

// suspicion is the finding of one node about another.
type suspicion struct {
	from, to telemetry.NodeID
	Link
}

func (s suspicion) touches(id telemetry.NodeID) bool { return s.from == id || s.to == id }

// other returns the opposite end of the link.
func (s suspicion) other(id telemetry.NodeID) telemetry.NodeID {
	if s.from == id {
		return s.to
	}
	return s.from
}

// severed reports whether the link is broken at present.
func (s suspicion) severed() bool { return s.Cause == Broken && s.State == Down }

// Judge declares as few nodes unfit as it can, so that the others have no findings about each other. If that would not leave
// a majority, the problem is general, and only the operator's choices count.
func Judge(e *Evidence) Verdict {
	manual := Verdict{}
	for _, m := range e.Members {
		if e.Override.Nodes[m.ID] == ForceUnfit {
			manual[m.ID] = Unfit
		}
	}
	if !e.leavesMajority(manual) {
		clear(manual)
	}
	if e.Override.Manual {
		return manual
	}
	v := maps.Clone(manual)
	for _, m := range e.Members {
		if r := e.Reports[m.ID]; r != nil && r.Disk.Cause != None && !e.pinned(m.ID) {
			v[m.ID] = Unfit
		}
	}
	all := slices.DeleteFunc(e.suspicions(), func(s suspicion) bool { return e.pinned(s.from) || e.pinned(s.to) })
	covered := func(s suspicion) bool { return v[s.from] == Unfit || v[s.to] == Unfit }
	for open := slices.DeleteFunc(slices.Clone(all), covered); len(open) > 0; open = slices.DeleteFunc(open, covered) {
		v[e.mostSuspected(open)] = Unfit
	}
	if !e.leavesMajority(v) {
		return manual
	}
	e.addFollowers(v, all)
	return v
}

func (e *Evidence) pinned(id telemetry.NodeID) bool { return e.Override.Nodes[id] == ForceFit }

// suspicions lists the findings among members, in their order.
func (e *Evidence) suspicions() (out []suspicion) {
	for _, from := range e.Members {
		r := e.Reports[from.ID]
		if r == nil || len(r.Links) == 0 {
			continue
		}
		for _, to := range e.Members {
			if link := r.Links[to.ID]; link.Cause != None {
				out = append(out, suspicion{from.ID, to.ID, link})
			}
		}
	}
	return out
}

// mostSuspected returns the node with the most impaired links, and then the most accusers. A severed link counts against both
// ends, because neither has the other's report. Zones break ties before IDs, so that unfit nodes share a zone.
func (e *Evidence) mostSuspected(open []suspicion) telemetry.NodeID {
	type candidate struct {
		Member
		links, accusers map[telemetry.NodeID]bool
	}
	var candidates []candidate
	for _, m := range e.Members {
		c := candidate{m, map[telemetry.NodeID]bool{}, map[telemetry.NodeID]bool{}}
		for _, s := range open {
			if !s.touches(m.ID) {
				continue
			}
			c.links[s.other(m.ID)] = true
			if s.to == m.ID || s.severed() {
				c.accusers[s.other(m.ID)] = true
			}
		}
		candidates = append(candidates, c)
	}
	return slices.MaxFunc(candidates, func(a, b candidate) int {
		return cmp.Or(len(a.links)-len(b.links), len(a.accusers)-len(b.accusers), cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.ID, b.ID))
	}).ID
}

// leavesMajority reports whether more than half of the nodes can take the clients of the unfit ones.
func (e *Evidence) leavesMajority(v Verdict) bool {
	serving := 0
	for _, m := range e.Members {
		if v[m.ID] != Unfit && m.Available && e.running(m.ID, v) {
			serving++
		}
	}
	return 2*serving > len(e.Members)
}

// running reports whether a node responds, as far as Self can tell.
func (e *Evidence) running(id telemetry.NodeID, v Verdict) bool {
	if id == e.Self || e.Reports[e.Self].Links[id].State != Down {
		return true
	}
	if v[e.Self] != Unfit {
		return false
	}
	// An unfit node must rely on the view of the others.
	return !slices.ContainsFunc(e.Members, func(m Member) bool {
		r := e.Reports[m.ID]
		return v[m.ID] != Unfit && r != nil && r.Links[id].State == Down
	})
}

// addFollowers marks the fit ends of broken links, if some node has healthy links to all others.
func (e *Evidence) addFollowers(v Verdict, all []suspicion) {
	central := func(m Member) bool {
		impaired := slices.ContainsFunc(all, func(s suspicion) bool { return s.touches(m.ID) })
		return v[m.ID] == Fit && m.Available && !impaired
	}
	if !slices.ContainsFunc(e.Members, central) {
		return
	}
	for _, s := range all {
		if s.Cause == Broken {
			v[s.from] = max(v[s.from], Following)
			v[s.to] = max(v[s.to], Following)
		}
	}
}

// mayWithdraw reports whether a majority would remain without this node, by the verdicts of the peers on themselves. Those can
// differ from the local one while reports are delayed.
func (e *Evidence) mayWithdraw() bool {
	withdrawn := 1
	for id, r := range e.Reports {
		if id != e.Self && r.Withdrawn {
			withdrawn++
		}
	}
	return 2*withdrawn < len(e.Members)
}
