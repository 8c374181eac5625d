// Package edgeproto is the protocol between an edge agent and the cluster: MQTT topics, JSON documents and the encoding
// of batches. The agent's queue uses the same encoding. FORMAT.md describes the bytes.
//
// It owns no goroutine, file or socket. No type is safe for concurrent use.
package edgeproto
