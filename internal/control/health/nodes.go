package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

func quorum(c *Cluster, f *Findings) {
	if c.NoQuorum != "" {
		f.alarm(alarm.QuorumLost, "", "%s", c.NoQuorum)
	}
}

// lostZones names the zones with several nodes, all of which are dead.
func lostZones(c *Cluster, f *Findings) {
	dead, lives := map[string][]string{}, map[string]bool{}
	for _, n := range c.Nodes {
		if zone := string(n.Zone); n.State == gossip.Dead {
			dead[zone] = append(dead[zone], string(n.ID))
		} else {
			lives[zone] = true
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(dead)) {
		if len(dead[zone]) > 1 && !lives[zone] {
			f.alarm(alarm.ZoneLost, "zone/"+zone, "zone %s is lost: none of %s is reachable", zone, strings.Join(dead[zone], ", "))
		}
	}
}

func nodes(c *Cluster, f *Findings) {
	for _, n := range c.Nodes {
		if n.State != gossip.Alive {
			f.alarm(alarm.NodeDown, alarm.Node(n.ID), "node %s (zone %s) is %s", n.ID, n.Zone, n.State)
		}
	}
}

// settings names those that are not the same on all nodes.
func settings(c *Cluster, f *Findings) {
	values := map[string]map[string][]string{} // by key, by value: the nodes
	for _, n := range c.Nodes {
		for key, value := range n.Settings {
			if values[key] == nil {
				values[key] = map[string][]string{}
			}
			values[key][value] = append(values[key][value], string(n.ID))
		}
	}
	if c.ClosedAPI {
		delete(values, "http.auth.anonymous")
	}
	inForce, _ := limits.Texts(c.State)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if len(values[key]) < 2 {
			continue
		}
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(values[key])) {
			parts = append(parts, fmt.Sprintf("%q on %s", value, strings.Join(values[key][value], ", ")))
		}
		text := strings.Join(parts, " and ")
		if value, replicated := inForce[key]; replicated {
			text += fmt.Sprintf("; %q is in force until they agree", value)
		}
		f.alarm(alarm.ConfigDiffers, "setting/"+key, "%s should be the same on all nodes, but is %s", key, text)
	}
}

// reported is what the nodes say of themselves.
func reported(c *Cluster, f *Findings) {
	for i := range c.Nodes {
		n := &c.Nodes[i]
		for _, a := range n.AlarmDetails {
			if !f.repeatsVerdict(a) {
				f.add(a)
			}
		}
		if n.Backlog == nil || n.Backlog.Level == fill.OK {
			continue
		}
		text := fmt.Sprintf("the log of %s uses %.0f %% of its disk budget", n.ID, 100*n.Backlog.Share())
		switch {
		case n.Backlog.Level == fill.Refuse && n.PassesOn:
			text += ": messages from its clients are forwarded to the other nodes"
		case n.Backlog.Level == fill.Refuse:
			text += ": new messages are rejected"
		}
		if n.Backlog.HoursLeft >= 0 {
			text += fmt.Sprintf(", %s left at the current rate", obs.Hours(n.Backlog.HoursLeft))
		}
		f.alarm(alarm.BacklogGrowing, alarm.Node(n.ID), "%s", text)
	}
}

// repeatsVerdict reports whether an alarm about fitness is already listed. Every node raises it, with slightly different figures.
func (f *Findings) repeatsVerdict(a alarm.Alarm) bool {
	if a.Code != alarm.NodeUnfit && a.Code != alarm.NodeImpaired {
		return false
	}
	return slices.ContainsFunc(f.AlarmDetails, func(b alarm.Alarm) bool { return a.Code == b.Code && a.Subject == b.Subject })
}
