// Package rules evaluates alert rules. docs/guides/rules.md is the manual.
//
// A [Rule] is a document among the health rules of the cluster's settings. The leader of each shard copies the rules into its
// log (see [Sync]), so every replica evaluates the same rules on the same readings. [State] is that component. [Rule.Replay] runs the same
// evaluator over stored readings.
//
// # Invariants
//
//   - A device has at most one open anomaly per rule. It is in the list of package shard/device/anomalies until it is closed and stored.
//   - An action is queued by the entry that opens or closes the anomaly, and executed by a later entry. Both are replicated state, so
//     it happens once, whoever leads.
//   - The ID of a command depends only on its event. Readings that are older than the latest one cause no action.
//   - A selected device is evaluated, or a [GapQuery] names it.
//   - Imported history causes no action and no notification, and changes no anomaly that live data has opened.
//   - Evaluating an indexed rule again on the same values changes nothing. The cache that skips such evaluations is therefore not replicated.
//
// DESIGN.md has the reasons, FORMAT.md the bytes.
package rules
