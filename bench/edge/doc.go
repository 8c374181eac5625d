// Command edge demonstrates the edge agent and measures it beside a mosquitto bridge. All processes run on loopback.
//
//	make edge-demo
//	make bench-edge ONLY=uplink,drain ARGS='-backlog 100000'
//
// The parts are demo, uplink, idle, drain, memory and flash. internal/edge/DESIGN.md has their methods and results.
package main
