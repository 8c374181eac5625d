// Package publish accepts messages over HTTP: JSON, SenML, line protocol, remote write, and publishes on MQTT topics.
//
// A response of 200 means that every message of the body is durable (applied, a duplicate, or in quarantine) or named
// in "errors". One unknown outcome makes the whole response 503.
package publish
