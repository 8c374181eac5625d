// Package device is what the features of a shard have in common. A shard keeps state for its
// devices: what they are, what they have sent, who may listen. Each feature is a component in a
// package of its own below this one, with its requests, its queries and its part of a snapshot:
//
//   - readings: blocks of telemetry, repeats, the latest values
//   - states: the latest text of each sensor
//   - tombstones: deleted time ranges
//   - attributes: what a device says of itself, and operators of it
//   - anomalies: detectors, alerts, maintenance
//   - credentials: what devices log in with
//   - commands: what devices are told to do, and what came of it
//   - quarantine: messages that are no telemetry
//   - session: the sessions of MQTT clients, their queues, retained messages and wills
//   - lifecycle: which devices are suspended or retired
//   - health: trends of batteries and signals, and the anomalies of operators' rules
//   - jobs: what devices have to do, and how it has ended
//   - shadow: what devices should be, and report that they are
//   - filter: the expressions that select devices
//   - targets: the devices that a command or a job is for
//
// Package shard/machine hosts the components on every replica.
//
// # To add a feature
//
//   - a package whose State implements [Component]; attributes is a small one to begin with
//   - its [Taker], by which its state follows devices to other shards
//   - its owners, its memory and the end of its entries; see package internal/lib/footprint
//   - a line in internal/features/components
//   - its routes, which reach it through shard/route: Call, Once and Query
//
// What an entry has to tell clients is a [Notice].
//
// What the feature keeps for each device is a [Column] that grows with the [Registry]. So it costs
// nothing to look up, and a snapshot does not stop the shard.
//
// # Promises
//
// A component is a function of the log. It knows no clock but that of [At], no randomness and no map
// order, and starts no goroutine. A request that cannot be read changes nothing, the same on every
// replica; a panic would end all of them, after every restart. Nothing here is safe for concurrent use
// except as Component says.
//
//	request := device.Request(attributes.Kind, 0) // any node makes it; the body follows
//	entry := device.Stamp(request, now)           // the leader puts it into the log
//	response, err := component.Apply(at, body)    // every replica applies it
package device
