// Package connectors runs sinks, which write the feed to Kafka or NATS JetStream, and sources, which read telemetry from
// them or from an MQTT broker. docs/guides/connectors.md states the guarantees, and FORMAT.md what is stored.
//
// A connector is a document in the cluster's settings. It runs on the node that leads the shard its name hashes to,
// so it fails over with that shard and needs no election of its own. A former leader may keep running it for a moment.
// That is safe, because both directions tolerate repeats:
//
//   - A sink advances its feed consumer only after the other system has acknowledged every record of a batch. Each
//     run writes a gapless sequence per device, so the first copies of records are in order even if two runs overlap.
//   - A source commits only after every record of a batch is durable, as readings or in quarantine. A record without a
//     timestamp gets the time at which the other system stored it, so a redelivery produces the same rows.
//
// An MQTT broker keeps neither a time nor a log. A source acknowledges a message after it is durable, and passes its packet ID
// and DUP flag on, so that shards recognize a redelivery as they do for a client.
//
// Any error ends the session with the other system. The next session starts after a backoff, at the committed position.
//
// The committed position of a source is in the other system, and survives a restore or rollback of the cluster. A source
// therefore also saves a checkpoint in the settings, after the records before it are durable, and returns to it when it
// starts. A backup reads the settings before the shards, so its checkpoints are never ahead of its data.
//
// A [Manager] owns the goroutines of each connector that runs on its node. Its methods are safe for concurrent use.
package connectors
