// Package restraint has the rate limits and blocks that operators set while the cluster runs.
//
// Both are settings of the meta group, stored as the JSON form of [Limit] and [Block]. An [Enforcer]
// applies them on one node. Its accounts are local and end with the process, so a limit holds for each node by itself.
//
// # Limits
//
// An account is the time until which its sender has used up its rate. A publish is admitted while that is at most a second
// ahead, whatever its size, and the next one waits for longer. The readings of a publish are known only after parsing, so
// it is charged an estimate, which is corrected with its result.
//
// Each member of a group has an account of its own. Members are not listed: every sender is metered, and the shards are
// asked about those that exceed the rate. Until they have answered, the sender is not limited.
package restraint
