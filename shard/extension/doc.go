// Package extension is the contract between the state machine of a shard and the replicated state of features, such as jobs
// and rules. The caller of package machine supplies a [Factory], so a shard imports no feature.
package extension
