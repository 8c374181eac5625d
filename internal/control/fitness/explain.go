package fitness

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// reasonsMax keeps an alarm readable in a large cluster.
const reasonsMax = 4

// alarms names each unfit node with its evidence, and the nodes whose findings have no effect.
func (e *Evidence) alarms(v Verdict) (out []alarm.Alarm) {
	all := e.suspicions()
	for _, m := range e.Members {
		reasons := e.reasons(m.ID, v, all)
		switch {
		case reasons == "":
		case v[m.ID] == Unfit:
			out = append(out, alarm.Newf(alarm.NodeUnfit, alarm.Node(m.ID),
				"node %s (zone %s) is unfit, so leaders and clients avoid it: %s", m.ID, m.Zone, reasons))
		case !e.Override.Manual && !e.pinned(m.ID):
			out = append(out, alarm.Newf(alarm.NodeImpaired, alarm.Node(m.ID),
				"node %s (zone %s) stays in service because too few other nodes are fit: %s", m.ID, m.Zone, reasons))
		}
	}
	return out
}

func (e *Evidence) reasons(id telemetry.NodeID, v Verdict, all []suspicion) string {
	var out []string
	if e.Override.Nodes[id] == ForceUnfit {
		out = append(out, "the fitness setting declares it unfit")
	}
	if r := e.Reports[id]; r != nil && r.Disk.Cause != None {
		out = append(out, "syncs of its disk took "+r.Disk.comparison())
	}
	for _, s := range all {
		concerns := s.to == id && v[s.from] != Unfit && !e.pinned(s.from)
		if v[id] == Unfit {
			concerns = s.touches(id)
		}
		if concerns && !slices.Contains(out, s.String()) {
			out = append(out, s.String())
		}
	}
	if more := len(out) - reasonsMax; more > 0 {
		out = append(out[:reasonsMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(out, "; ")
}

func (s suspicion) String() string {
	link := fmt.Sprintf("the link between %s and %s", min(s.from, s.to), max(s.from, s.to))
	switch {
	case s.severed():
		return link + " is broken"
	case s.Cause == Broken:
		return link + " was broken recently"
	case s.Cause == Slow:
		return fmt.Sprintf("requests from %s to %s took %s", s.from, s.to, s.comparison())
	}
	return fmt.Sprintf("%s repeatedly stopped responding to %s", s.to, s.from)
}

func (f Finding) comparison() string {
	return fmt.Sprintf("%v (other nodes: %v)", f.Delay.Round(time.Millisecond), max(f.Reference.Round(time.Millisecond), time.Millisecond))
}
