// Package clients lists, disconnects and publishes to the MQTT clients of all nodes, and manages retained messages and policies.
package clients
