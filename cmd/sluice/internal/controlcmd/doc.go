// Package controlcmd implements the commands for device control and MQTT: shadow, command, job,
// firmware, clients and retained.
package controlcmd
