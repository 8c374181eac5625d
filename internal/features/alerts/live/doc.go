// Package live publishes anomaly events to MQTT subscribers and to the event streams of every node.
//
// A shard's leader gives the events of its shard to Emit. Streams and subscribers hear of an
// event once, as it happens, because they can read the list.
//
// Alerts also hold the sender of alerts.webhook (package webhook), through which package internal/features/alerts/notify delivers.
//
// Relay brings a shard's part of an alert group to the shard of the group, which has the group's
// anomaly and its events.
//
// # What it owns
//
// Alerts own the goroutine of the relay, one more for each part that is under
// way, and queues of events and parts that wait for them. Emit, Relay and Hear never block.
//
// # What it does not do
//
// It decides nothing about anomalies: that is the state of the shards (package shard/device/anomalies). It
// finds no leader and opens no connection to other nodes, see Deps.
//
//	a, err := alerts.New(logger, reg, alerts.Config{Webhook: &hook}, deps)
//	go a.Run(ctx)
//	a.Emit(events) // of a shard that is led here
package live
