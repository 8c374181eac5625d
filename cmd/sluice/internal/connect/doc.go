// Package connect turns the --api flags into an API client or a list of MQTT brokers, and explains
// connection errors.
package connect
