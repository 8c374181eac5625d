// Package floor is the least that a server has to do for an acknowledgement that means "synced on two machines". It tells what
// a goal for CPU can ask of a machine: no design in Go is much cheaper at the same latency.
//
// A node gathers the publishes of QoS 1 for a beat. Then it writes them to its own log and, at the same time, to that of the next
// node, and acknowledges them when both are synced. It parses no payload, has no third copy, no consensus, no sessions and no
// subscribers, and overwrites its logs when they are full. It is a yardstick, and no broker.
//
//	err := floor.Serve(floor.Config{MQTT: ":1883", Listen: ":7000", Next: "10.0.0.2:7000", Dir: dir})
//	own, copied, err := floor.Count(dir)
package floor
