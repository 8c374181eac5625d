package headroom

import (
	"math"
	"time"
)

// Resource names a limit of a node.
type Resource string

// The resources.
const (
	CPU         Resource = "cpu"
	Memory      Resource = "memory"
	Connections Resource = "connections"
	Database    Resource = "database"
)

// Sample is the state of a node. Its durations and unsigned fields are totals since the start.
type Sample struct {
	CPU   time.Duration // of this process
	Idle  time.Duration // of the cores that this process may use; negative if unknown
	Wait  time.Duration // of its threads for a core; 0 if unknown
	Cores float64       // that this process may keep busy

	MessageCost time.Duration // the modelled time of applying messages, see machine.ApplyCost
	Entries     uint64        // applied by all replicas
	Syncs       uint64
	Publishes   uint64 // from the clients of this node

	Deliveries uint64        // to the subscribers of this node
	Reads      uint64        // requests to its replicas
	QueryTime  time.Duration // the measured part of CPU in which long queries ran

	RowWrites    time.Duration // that leaders have spent in live writes to a database, concurrently
	WindowWrites time.Duration // that they have spent writing batch windows, one at a time

	Memory      float64 // share of the memory at which new devices are refused
	Connections float64 // share of the connection limit

	Replicas, Leaders int
	Colocated         int     // nodes on this machine, including this one
	Takeover          float64 // factor by which clients and leaders increase when a zone is lost
}

// The weights are fitted to sluice bench million at several rates. Only their ratios matter, except to overheadFactorMax.
const (
	messageWeight  = 0.75 // times MessageCost; includes parsing, flushes, snapshots and garbage collection
	publishWeight  = 15 * time.Microsecond
	deliveryWeight = 30 * time.Microsecond
	readWeight     = 200 * time.Microsecond // includes the HTTP request that causes the read
	entryWeight    = 100 * time.Microsecond
	syncWeight     = 300 * time.Microsecond

	// overheadFactorMax bounds the time attributed to batches, so that work without a counter, such as TLS handshakes,
	// counts as load.
	overheadFactorMax = 3

	// A saturated node still has these rates, or more entries if they are full.
	saturatedEntriesPerReplica = 4
	saturatedSyncs             = 30
	fullEntryCost              = 2500 * time.Microsecond // MessageCost of a nearly full block

	// usableShare of the available CPU time can be sustained. Beyond it, queues do not recover from flushes and snapshots.
	usableShare = 0.88

	// originShare of the work on a message is done by the node that receives it.
	originShare = 0.15
)

// Usage is the share of a resource that is in use, from 0 to 1.
type Usage struct {
	Resource      Resource
	Now           float64
	AfterZoneLoss float64
}

// estimate returns the usage of each resource between two samples.
func estimate(from, to *Sample, elapsed time.Duration) []Usage {
	all := []Usage{
		cpuUsage(from, to, elapsed.Seconds()),
		{Memory, to.Memory, to.Memory},
		{Connections, to.Connections, to.Connections * to.Takeover},
	}
	if to.RowWrites+to.WindowWrites > 0 {
		rows := (to.RowWrites - from.RowWrites) / time.Duration(max(1, from.Leaders, to.Leaders))
		windows := to.WindowWrites - from.WindowWrites
		share := (rows + windows).Seconds() / elapsed.Seconds()
		all = append(all, Usage{Database, share, share + windows.Seconds()/elapsed.Seconds()*(to.Takeover-1)})
	}
	for i := range all {
		all[i].Now = math.Min(1, all[i].Now)
		all[i].AfterZoneLoss = math.Min(1, all[i].AfterZoneLoss)
	}
	return all
}

func cpuUsage(from, to *Sample, seconds float64) Usage {
	used := (to.CPU - from.CPU).Seconds()
	if used <= 0 {
		return Usage{Resource: CPU}
	}
	available := usableShare * availableCPU(from, to, seconds)
	cost := (to.MessageCost - from.MessageCost).Seconds()
	messages := cost * messageWeight
	publishes := float64(to.Publishes-from.Publishes) * publishWeight.Seconds()
	entries := float64(to.Entries - from.Entries)
	syncs := float64(to.Syncs - from.Syncs)
	deliveries := float64(to.Deliveries-from.Deliveries) * deliveryWeight.Seconds()
	reads := float64(to.Reads-from.Reads) * readWeight.Seconds()
	queries := min(used, (to.QueryTime - from.QueryTime).Seconds())
	modelled := messages + publishes + deliveries + reads + entries*entryWeight.Seconds() + syncs*syncWeight.Seconds()
	scale := 0.0
	if modelled > 0 {
		scale = min((used-queries)/modelled, overheadFactorMax)
	}

	neededEntries := max(float64(to.Replicas)*saturatedEntriesPerReplica*seconds, cost/fullEntryCost.Seconds())
	spare := max(0, entries-neededEntries)*entryWeight.Seconds() + max(0, syncs-saturatedSyncs*seconds)*syncWeight.Seconds()
	needed := used - scale*spare
	moved := (queries + scale*(publishes+deliveries+reads+originShare*messages)) * (to.Takeover - 1)
	return Usage{CPU, needed / available, (needed + moved) / available}
}

// availableCPU returns the CPU seconds that the process could have used.
func availableCPU(from, to *Sample, seconds float64) float64 {
	limit := to.Cores * seconds
	if from.Idle < 0 || to.Idle < from.Idle {
		return limit
	}
	used := (to.CPU - from.CPU).Seconds()
	nodes := float64(max(1, to.Colocated))
	available := used + (to.Idle-from.Idle).Seconds()/nodes
	if waited := (to.Wait - from.Wait).Seconds(); waited > 0 {
		// Without idle cores, the scheduler takes time from the neighbours. It has granted this share of the time for which
		// threads were ready. It favours a process that mostly sleeps, so no more than an equal share is assumed.
		granted := min(used/(used+waited), 1/(nodes+1))
		available = max(available, granted*limit)
	}
	return min(limit, available)
}
