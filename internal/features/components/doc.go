// Package components assembles the replicated state of all features, which every shard hosts. A feature with such state adds
// one row to the list in [New].
package components
