// Package devices knows the devices of the cluster by what they log in with. Package shard/device/credentials keeps that in
// the shards; this one finds the right shards, from any node.
//
//   - [Registry] reads and changes accounts.
//   - [Login] decides who an MQTT client is. It asks nobody where the client id is that of the device: what the client has
//     shown goes with its CONNECT to the shard of the session, which has the account.
//   - [Expeller] ends connections whose credentials are taken away.
//
// All may be used from any goroutine.
//
//	registry := &devices.Registry{Shards: router, Count: shards}
//	for _, done := range registry.Change(ctx, changes) { ... }
package devices
