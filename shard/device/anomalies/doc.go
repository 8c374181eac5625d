// Package anomalies is the component of a shard that watches its devices: it scores their readings,
// notices silence, opens and closes anomalies, and keeps the events until they are delivered. The
// detectors themselves are package anomaly.
//
// # What it owns
//
// Per series and per device a detector, per device its reporting rate and maintenance, the physical ranges of sensors and
// the target of false alarms. It also has the shard's one list of alerts (alerts.go), which rules, models and edge agents
// share with the detectors, each within a quota (quota.go).
//
// The outbox and the files earlier*.go serve only replay. Alert groups (part.go, group.go) are summaries (summary.go).
//
// # Who calls what
//
//   - package readings calls Heard for every message, then Begin, Add for each reading, and Finish.
//   - The shard's leader proposes what the functions of control.go encode, and offers package alerts
//     Parts until their groups know them.
//   - Package internal/features/alerts/history queries the list with Scan.
//
// # Invariants
//
//   - An anomaly is told to receivers as opened once and as closed once, in this order, or not at all
//     because it became part of a group before they heard of it, or is quiet (quiet.go). An event may be
//     replayed, with the same ID, Index and Transition.
//   - An alert leaves the list only when it is closed and stored.
//   - A part is listed by itself until its group has taken it, and never in both places afterwards.
//
// # What it does not do
//
// It reaches no other shard and no receiver: package alerts does, and confirms.
//
// FORMAT.md has the bytes, DESIGN.md the reasons.
//
//	s := anomalies.New(shard, detector, devices, attributes)
//	s.Begin()
//	verdict, _ := s.Add(series, time, value)
//	s.Finish(at, position, device, entry)
//	for _, e := range s.TakeEvents() { ... }
package anomalies
