// Package fieldbustest starts pymodbus and node-opcua servers for tests, and records the readings of a client.
package fieldbustest
