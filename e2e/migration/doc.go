// Package migration tests a move from a real Mosquitto, and back. `make migration-drill` runs it.
//
//   - The shell blocks of docs/guides/migrate.md move Paho devices, whose address is a relay that changes its target, to a cluster
//     of `sluice cert init`. The trial cluster keeps running meanwhile.
//   - Generated ACL files give the same decisions on both brokers.
//   - An MQTT source stores a steady load once, over TLS and through the loss of its node.
//   - History from a database reaches no subscriber. With TIMESCALE, the directory of its programs, the table is a hypertable.
//
// All servers listen on loopback. `deploy/tools.sh stock` installs Mosquitto and Paho.
package migration
