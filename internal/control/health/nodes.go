package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/ingest/backlog"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

func quorum(c *Cluster, f *Findings) {
	if c.NoQuorum != "" {
		f.alarm("%s", c.NoQuorum)
	}
}

func nodes(c *Cluster, f *Findings) {
	for _, n := range c.Nodes {
		if n.State != gossip.Alive {
			f.alarm("node %s (zone %s) is %s", n.ID, n.Zone, n.State)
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
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if len(values[key]) < 2 {
			continue
		}
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(values[key])) {
			parts = append(parts, fmt.Sprintf("%q on %s", value, strings.Join(values[key][value], ", ")))
		}
		f.alarm("%s should be the same on all nodes, but is %s", key, strings.Join(parts, " and "))
	}
}

// reported is what the nodes say of themselves.
func reported(c *Cluster, f *Findings) {
	for i := range c.Nodes {
		n := &c.Nodes[i]
		for _, a := range n.Alarms {
			f.alarm("%s", a)
		}
		if n.Backlog == nil || n.Backlog.Level == backlog.OK {
			continue
		}
		text := fmt.Sprintf("the log of %s uses %.0f %% of its disk budget", n.ID, 100*n.Backlog.Share())
		switch {
		case n.Backlog.Level == backlog.Refuse && n.PassesOn:
			text += ": messages from its clients are forwarded to the other nodes"
		case n.Backlog.Level == backlog.Refuse:
			text += ": new messages are rejected"
		}
		if n.Backlog.HoursLeft >= 0 {
			text += fmt.Sprintf(", %s left at the current rate", obs.Hours(n.Backlog.HoursLeft))
		}
		f.alarm("%s", text)
	}
}
