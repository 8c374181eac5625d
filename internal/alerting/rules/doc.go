// Package rules evaluates alert rules on readings. docs/guides/rules.md is the manual.
//
// A [Rule] is a document among the health rules of the cluster's settings. The leader of each shard copies the rules into its
// log (see [Sync]), so every replica evaluates the same rules on the same readings. [State] is that component. [Rule.Replay] runs the same
// evaluator over stored readings.
//
// # Invariants
//
//   - A device has at most one open anomaly per rule. It is in the list of package device/anomalies until it is closed and stored.
//   - An action is queued by the entry that opens or closes the anomaly, and executed by a later entry. Both are replicated state, so
//     it happens once, whoever leads.
//   - Imported history causes no action and no notification, and changes no anomaly that live data has opened.
//   - Evaluating a rule again on the same values changes nothing. The cache that skips such evaluations is therefore not replicated.
//
// DESIGN.md has the reasons, FORMAT.md the bytes.
package rules
