// Package policy decides what MQTT clients may do: by short documents over who somebody is, what he wants to do, and
// topics. docs/guides/security.md is the manual of the language.
//
// Documents are settings of the cluster (package cluster/settings has their text). Every node compiles them into a [Set],
// and its [Authorizer] judges the packets of its clients by it.
//
// Invariants:
//
//   - With a document in force, nothing is allowed but what a rule allows, and no rule that denies is about. Without one,
//     [Without] says what holds: it follows the logins of devices.
//   - The order of rules and documents means nothing.
//   - What a client can choose, its id or an attribute that it tells, never stands for more than itself.
//   - New documents and attributes hold for the next packet of an open connection: what is remembered belongs to the
//     set and the attributes by which it was judged.
//
// # Attributes
//
// Rules may look at attributes that operators have given a device. Its shard has them, which no packet waits for: CONNECT does,
// if a rule needs them, and then [Authorizer.Run] asks all shards every two seconds what has changed. What a shard
// does not tell stays as it is.
//
// # Concurrency
//
// Everything may be called from any goroutine but Use and Run, which are for one each.
//
//	a := policy.New(logger, router)
//	err := a.Use(map[string]string{"site": text})
//	rights, err := a.Open(ctx, client)
//	ok := rights.Allow(auth.Publish, "devices/pump-7/telemetry")
package policy
