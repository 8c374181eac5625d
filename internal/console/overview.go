package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// shardTilesMax are drawn. Of more, only those are that lack something.
	shardTilesMax = 128
	shortListMax  = 5
	alarmsShown   = 12 // an uplink outage can take hundreds of gateways offline
	// extraMax is how long the Overview waits for what needs every shard: it matters most when one does not answer.
	extraMax = 1500 * time.Millisecond
)

func overviewPages() []page {
	return []page{
		{pattern: "GET /{$}", role: rbac.Viewer, title: "Overview", handle: showOverview},
		{pattern: "GET /shards", role: rbac.Viewer, title: "Shards", handle: showShards},
	}
}

// cluster is the status and the rates, joined.
type cluster struct {
	Status      v1.Status
	Live        v1.Live
	LiveProblem string
	Zones       []zone
	Shards      []shard
	Alive, Led  int // nodes, shards
}

type zone struct {
	Name  telemetry.Zone
	Nodes []node
}

type node struct {
	v1.Node
	Live            *v1.LiveNode // nil if it did not say
	Leads, Replicas int
}

type shard struct {
	v1.Shard
	Traffic v1.Traffic
	Tone    string
	State   string
}

func askCluster(v *visit) (c cluster, err error) {
	together(
		func() { c.Status, err = v.api.Status(v.ctx()) },
		func() {
			var err error
			c.Live, err = get[v1.Live](v, "/api/v1/live", url.Values{"devices": {strconv.Itoa(shortListMax)}})
			c.LiveProblem = detail(err)
		},
	)
	c.join()
	return c, err
}

func (c *cluster) join() {
	nodes := map[telemetry.NodeID]*node{}
	for _, n := range c.Status.Nodes {
		nodes[n.ID] = &node{Node: n}
		if answers(n.State) {
			c.Alive++
		}
	}
	for i, l := range c.Live.Nodes {
		if n := nodes[l.ID]; n != nil && l.Error == "" {
			n.Live = &c.Live.Nodes[i]
		}
	}
	traffic := map[telemetry.ShardID]v1.Traffic{}
	for _, l := range c.Live.Shards {
		traffic[l.ID] = l.Traffic
	}
	for _, s := range c.Status.Shards {
		c.Shards = append(c.Shards, judge(s, traffic[s.ID], nodes))
		if s.Leader != "" {
			c.Led++
		}
		for _, r := range s.Replicas {
			if n := nodes[r.Node]; n != nil {
				if n.Replicas++; r.Node == s.Leader {
					n.Leads++
				}
			}
		}
	}
	for _, n := range c.Status.Nodes {
		i, found := slices.BinarySearchFunc(c.Zones, n.Zone, func(z zone, name telemetry.Zone) int { return cmp.Compare(z.Name, name) })
		if !found {
			c.Zones = slices.Insert(c.Zones, i, zone{Name: n.Zone})
		}
		c.Zones[i].Nodes = append(c.Zones[i].Nodes, *nodes[n.ID])
	}
}

func answers(state string) bool { return state == v1.NodeAlive || state == v1.NodeDraining }

func judge(s v1.Shard, t v1.Traffic, nodes map[telemetry.NodeID]*node) shard {
	voting := 0
	for _, r := range s.Replicas {
		if n := nodes[r.Node]; n != nil && answers(n.State) && r.Role != v1.RoleNonvoter {
			voting++
		}
	}
	out := shard{Shard: s, Traffic: t, Tone: "ok", State: "ok"}
	switch {
	case s.Lost != "":
		out.Tone, out.State = "bad", "rows lost"
	case s.Leader == "":
		out.Tone, out.State = "bad", "no leader"
	case voting < len(s.Replicas):
		out.Tone, out.State = "warn", count(voting)+" of "+count(len(s.Replicas))+" replicas"
	}
	return out
}

type overview struct {
	cluster
	Alarms     []alarm.Alarm
	Exposures  []string // notices that the API requires no authentication
	Tiles      []shard
	Alerts     section[v1.AlertList] // the most severe open ones
	Firing     section[v1.AlertSummary]
	Missing    section[v1.DiagnosisSummary]
	MoreAlarms int    // beyond alarmsShown
	Devices    *int64 // nil if they could not be counted
}

// FirstAlarms returns the alarms that are listed.
func (o overview) FirstAlarms() []alarm.Alarm { return o.Alarms[:len(o.Alarms)-o.MoreAlarms] }

func showOverview(v *visit) (answer, error) {
	if v.who.Scope.HasGroups() {
		return seeOther{to: "/devices"}, nil
	}
	var o overview
	var err error
	together(
		func() { o.cluster, err = askCluster(v) },
		func() {
			query := url.Values{"open": {"true"}, "order": {"severity"}, "limit": {strconv.Itoa(shortListMax)}}
			o.Alerts.take(getWithin[v1.AlertList](v, extraMax, "/api/v1/alerts", query))
		},
		func() { o.Missing.take(getWithin[v1.DiagnosisSummary](v, extraMax, diagnosisSummaryRoute, nil)) },
		func() { o.Firing.take(getWithin[v1.AlertSummary](v, extraMax, "/api/v1/alerts/summary", nil)) },
		func() {
			n, _ := getWithin[struct{ Devices *int64 }](v, extraMax, "/api/v1/device-count", nil) // the alerts say why not
			o.Devices = n.Devices
		},
	)
	if err != nil {
		return nil, err
	}
	o.Alarms = o.Status.AlarmDetails
	o.Tiles = o.Shards
	o.MoreAlarms = max(0, len(o.Alarms)-alarmsShown)
	o.Status.Notices = slices.DeleteFunc(slices.Clone(o.Status.Notices), func(notice string) bool {
		exposure := strings.Contains(notice, "http.auth.anonymous")
		if exposure {
			o.Exposures = append(o.Exposures, notice)
		}
		return exposure
	})
	if len(o.Tiles) > shardTilesMax {
		o.Tiles = slices.DeleteFunc(slices.Clone(o.Tiles), func(s shard) bool { return s.Tone == "ok" })
		slices.SortStableFunc(o.Tiles, func(a, b shard) int { return cmp.Compare(a.Tone, b.Tone) }) // bad before warn
		o.Tiles = o.Tiles[:min(shardTilesMax, len(o.Tiles))]
	}
	return view{template: "overview", data: o}, nil
}

func showShards(v *visit) (answer, error) {
	c, err := askCluster(v)
	return view{template: "shards", data: c}, err
}

// FullestDisk returns the node whose disk has the largest share in use, or nil if none reports its disk.
func (c cluster) FullestDisk() *v1.Node {
	return c.fullest(func(r *v1.NodeResources) (float64, bool) { return r.DiskShare(), r.DiskBytes > 0 })
}

// FullestMemory does so for memory. Nodes without a limit come last.
func (c cluster) FullestMemory() *v1.Node {
	return c.fullest(func(r *v1.NodeResources) (float64, bool) { return r.MemoryShare(), true })
}

func (c cluster) fullest(share func(*v1.NodeResources) (_ float64, known bool)) (fullest *v1.Node) {
	var most float64
	for i := range c.Status.Nodes {
		n := &c.Status.Nodes[i]
		if n.Resources == nil {
			continue
		}
		if used, known := share(n.Resources); known && (fullest == nil || used > most) {
			fullest, most = n, used
		}
	}
	return fullest
}

// WriteRisk says which loss would stop writes, unless they survive that of any zone.
func (c cluster) WriteRisk() string { return c.Status.WriteRisk() }

// SurvivesZoneLoss reports whether the headroom after the loss of a zone applies.
func (c cluster) SurvivesZoneLoss() bool { return c.Status.SurvivesZoneLoss() }
