// Package mqtt is the MQTT client of the benchmarks and fault tests: it encodes and decodes the packets of MQTT 3.1.1
// and 5 that they use, at QoS 1.
//
// It starts no goroutine and keeps no session state. Callers own the connection and its deadlines, and can batch many
// packets into one write. A full client library would cost more CPU and memory than the broker under test, and would
// hide the retransmissions that fault tests check.
package mqtt
