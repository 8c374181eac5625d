// Package modbus polls the devices on one Modbus TCP server or serial line. It writes only on command. The manual is
// docs/guides/edge/modbus.md.
//
// One goroutine owns the connection and sends one request at a time. Readings carry no timestamp, so that the agent dates
// them and can repair the time. No value is cached: a good reading always comes from the poll that stores it.
//
// An RTU response does not identify its request, so a late or repeated one could be taken for other registers. The line
// must therefore be silent before each request and after a poll, and a doubtful response is requested again (match.go).
//
// The package has its own framing. simonvetter/modbus gives no access to the input between
// requests, and restarts its transaction IDs on each connection.
package modbus
