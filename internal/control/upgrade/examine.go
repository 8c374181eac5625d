package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// release is a program and the nodes that run it.
type release struct {
	version string
	level   uint32 // 0: not known
	nodes   []string
}

// releases lists what the nodes run that are there, the highest level first.
func releases(st *v1.Status) (out []release) {
	for _, n := range st.Nodes {
		if !there(&n) {
			continue
		}
		i := slices.IndexFunc(out, func(r release) bool {
			return r.version == n.Version && (r.level == n.FeatureLevel || r.level == 0 || n.FeatureLevel == 0)
		})
		if i < 0 {
			i, out = len(out), append(out, release{version: n.Version})
		}
		out[i].level, out[i].nodes = max(out[i].level, n.FeatureLevel), append(out[i].nodes, string(n.ID))
	}
	slices.SortStableFunc(out, func(a, b release) int { return cmp.Compare(b.level, a.level) })
	return out
}

func there(n *v1.Node) bool { return n.State == v1.NodeAlive || n.State == v1.NodeDraining }

// Examine returns the upgrade that is not finished, nil if there is none.
func Examine(st *v1.Status) *v1.Upgrade {
	all := releases(st)
	if len(all) == 0 || len(all) == 1 && all[0].level <= st.FeatureLevel {
		return nil
	}
	u := &v1.Upgrade{State: v1.UpgradePending, FeatureLevel: max(all[0].level, st.FeatureLevel)}
	if len(all) > 1 {
		u.State = v1.UpgradeRolling
	}
	u.Waiting = feature.Between(st.FeatureLevel, u.FeatureLevel)
	return u
}

// Describe says in one line how far an upgrade is, and what comes next.
func Describe(st *v1.Status) string {
	u, all := Examine(st), releases(st)
	switch {
	case u == nil && st.FeatureLevel == 0:
		return fmt.Sprintf("no upgrade is in progress according to %s, whose release does not report feature levels", st.Node)
	case u == nil:
		return fmt.Sprintf("no upgrade is in progress: the cluster is at feature level %d", st.FeatureLevel)
	case u.State == v1.UpgradePending:
		text := fmt.Sprintf("the upgrade to %s is not finished: `sluice cluster upgrade` raises the feature level from %d to %d, which cannot be undone", all[0].version, st.FeatureLevel, u.FeatureLevel)
		if len(u.Waiting) > 0 {
			text += ". Unavailable until then: " + strings.Join(u.Waiting, "; ")
		}
		return text
	}
	var parts []string
	for _, r := range all {
		part := fmt.Sprintf("%s on %s", cmp.Or(r.version, "an unknown version"), strings.Join(r.nodes, ", "))
		if oldest := all[len(all)-1].level; oldest > 0 && oldest < all[0].level {
			age := "older"
			if r.level == all[0].level {
				age = "newer"
			}
			part += fmt.Sprintf(" (%s, feature level %d)", age, r.level)
		}
		parts = append(parts, part)
	}
	return "nodes run different releases, " + strings.Join(parts, " and ") + ": move them to the same release with `sluice cluster upgrade nodes`"
}

// Alarms name nodes that run although they do not understand the cluster's level.
func Alarms(st *v1.Status) []string { return alarm.Texts(AlarmDetails(st)) }

// AlarmDetails is Alarms with codes and subjects.
func AlarmDetails(st *v1.Status) (out []alarm.Alarm) {
	for _, n := range st.Nodes {
		if n.FeatureLevel > 0 && n.FeatureLevel < st.FeatureLevel {
			out = append(out, alarm.Newf(alarm.NodeOutdated, alarm.Node(n.ID),
				"node %s is older than the cluster: %s supports feature level %d, but the cluster is at %d; restart it now with the same release as the other nodes", n.ID, n.Version, n.FeatureLevel, st.FeatureLevel))
		}
	}
	return out
}
