// Package patterns runs the point-to-point, fan-out and fan-in patterns of the Open MQTT Benchmark Suite at saturation.
//
// Clients use MQTT 3.1.1, QoS 1 and the suite's 16-byte payloads. A message occupies its publisher's window until it has been
// acknowledged and delivered to all of its receivers, so a broker gains nothing by queueing or dropping messages.
// A missing, duplicated, reordered, misrouted or altered delivery fails the run.
//
// Run closes its connections and removes its durable sessions before it returns.
package patterns
