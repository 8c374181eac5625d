package health

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster is what one node knows of its cluster at one moment.
type Cluster struct {
	State    *meta.State
	Nodes    []Node  // by id; before there is a cluster, those that gossip has found
	Shards   []Shard // by id
	NoQuorum string  // why this node reaches no majority of the meta group; "" if it does

	LoginsRequired bool // of all MQTT clients
	ClosedAPI      bool // the cluster overrules the anonymous role of every node
}

// Node is a node with what it says of itself, which is all zero if it does not answer.
type Node struct {
	ID    telemetry.NodeID
	Zone  telemetry.Zone
	State gossip.State

	Starting bool                 // for the first minute in the cluster
	Damaged  bool                 // its process has found something damaged on its disk
	Backlog  *fill.State          // of its log
	PassesOn bool                 // what its clients send goes to other nodes while its log should take nothing
	Settings map[string]string    // that all nodes should have
	Open     []string             // notices with their remedies, such as unrestricted access
	Expiring credentials.Expiring // devices of the shards that it leads

	AlarmDetails []alarm.Alarm // see Report
	Dormant      []alarm.Alarm
	Suspected    []alarm.Code

	CertificateNames []string // hosts of its MQTT certificate; nil if unknown
}

// Shard is a shard as its leader sees it.
type Shard struct {
	ID       telemetry.ShardID
	Leader   telemetry.NodeID // "" while there is none
	Replicas []Replica
	Lost     string // which rows neither the store nor the log has any more, and what to do
}

// Replica is one copy of a shard.
type Replica struct {
	Node        telemetry.NodeID
	Votes       bool
	Incarnation uint32 // 1 until it has begun anew; 0 where it has not answered
}

// Findings are what is wrong with a cluster, and what is under way.
type Findings struct {
	Alarms, Notices []string
	AlarmDetails    []alarm.Alarm // one per code and subject
}

func (f *Findings) alarm(code alarm.Code, subject, format string, args ...any) {
	f.add(alarm.Newf(code, subject, format, args...))
}

func (f *Findings) add(list ...alarm.Alarm) {
	f.AlarmDetails = append(f.AlarmDetails, list...)
	for _, a := range list {
		if !slices.Contains(f.Alarms, a.Text) { // several nodes may report it
			f.Alarms = append(f.Alarms, a.Text)
		}
	}
}

func (f *Findings) notice(format string, args ...any) {
	f.Notices = append(f.Notices, fmt.Sprintf(format, args...))
}

// checks are what Examine looks at, in the order in which it is told.
var checks = []func(*Cluster, *Findings){
	quorum, lostZones, nodes, leaders, repairs, drains, copies, losses, settings, reported, dormant, certificateNames, expiring, ending, access, open,
}

// Examine judges a cluster, or the nodes that wait for one.
func Examine(c *Cluster) (f Findings) {
	for _, check := range checks {
		check(c, &f)
	}
	f.AlarmDetails = alarm.Merge(f.AlarmDetails)
	return f
}

// down lists the nodes that do not answer.
func (c *Cluster) down() map[telemetry.NodeID]bool {
	return c.nodesThat(func(n *Node) bool { return n.State != gossip.Alive })
}

// leaving lists the nodes that drain.
func (c *Cluster) leaving() map[telemetry.NodeID]bool {
	return c.nodesThat(func(n *Node) bool { return n.State == gossip.Alive && c.State.Nodes[n.ID].Draining })
}

func (c *Cluster) nodesThat(are func(*Node) bool) map[telemetry.NodeID]bool {
	out := map[telemetry.NodeID]bool{}
	for i := range c.Nodes {
		if are(&c.Nodes[i]) {
			out[c.Nodes[i].ID] = true
		}
	}
	return out
}

// dormant continues the alarms whose cause a new process or leader has found again.
func dormant(c *Cluster, f *Findings) {
	for i := range c.Nodes {
		for _, a := range c.Nodes[i].Dormant {
			if slices.ContainsFunc(c.Nodes, func(n Node) bool { return slices.Contains(n.Suspected, a.Code) }) {
				f.add(a)
			}
		}
	}
}
