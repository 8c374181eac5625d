// Package modbus polls the devices on one Modbus TCP server or serial line. It only reads. The manual is
// docs/guides/edge/modbus.md.
//
// One goroutine owns the connection and sends one request at a time. Readings carry no timestamp, so that the agent dates
// them and can repair the time. No value is cached: a good reading always comes from the poll that stores it.
//
// An RTU response does not identify its request, so a late one could be taken for other registers. Therefore a request
// that timed out is not retried at once, and the input is discarded before the device is polled again.
package modbus
