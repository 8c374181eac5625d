package node

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/telemetry"
)

// roomShift is the position of the memory.Room in mux.Vitals.State. The lower bits hold the admission.Space.
const roomShift = 8

// connectionBytes is the live memory of an idle TLS connection.
const connectionBytes = 8 << 10

// mapperShare divides the memory limit into the bound for Sparkplug births. Their series take several times as much.
const mapperShare = 8

// logCacheShare divides the memory limit into the bound for the log's cache, which shrinks on nodes with less than 1 GiB.
const logCacheShare = 32

// resources returns the limits of the process, lowered by the configuration.
func (c *NodeConfig) resources() capacity.Resources {
	return capacity.Detect().WithMemory(int64(c.MemoryMiB) << 20)
}

// ownRoom returns false until the replicas are loaded, because the node's memory appears free before.
func (n *node) ownRoom() (memory.Room, bool) {
	room, measured := n.memory.Room()
	opened := n.joined.Load()
	loaded := opened != nil && measured.After(*opened) && n.host.Load() != background.Replaying
	return room, loaded
}

// memoryVitals returns the memory's part of mux.Vitals.State.
func (n *node) memoryVitals() uint64 {
	if room, known := n.ownRoom(); known {
		return room.Encode() << roomShift
	}
	return 0
}

// memoryRoom implements shard.Deps.MemoryRoom.
func (n *node) memoryRoom(peers []string) (memory.Room, bool) {
	room, known := n.ownRoom()
	return room.Min(n.rooms.Min(time.Now(), peers)), known
}

// measuredNode implements memory.Node.
type measuredNode struct{ *node }

// Growth also records the reports of the peers, which every node needs in case it becomes a leader.
func (n measuredNode) Growth() (charged int64, replicas int) {
	for _, peer := range n.meta.Peers() {
		if v, ok := n.mux.Vitals(peer); ok {
			n.rooms.Record(time.Now(), peer, v.State>>roomShift)
		}
	}
	return n.host.Growth()
}

// AddUsage adds the connections to the usage of the shards.
func (n measuredNode) AddUsage(u *memory.Usage) {
	n.host.AddUsage(u)
	u.Add("MQTT connections", n.connections()*connectionBytes)
}

// publishFromSource ingests a record of a source, whose stream many devices share.
func (n *node) publishFromSource(p *telemetry.Publish, done func(telemetry.Result)) {
	p.Shared = true
	announcingIngest{n}.Publish(p, done)
}
