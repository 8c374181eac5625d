// Package interpret gives the readings of a series their meaning, by its declaration. Aggregates, PromQL, rules, forecasts,
// models, timelines, latest values and exports all use it, so that one question has one answer. docs/guides/sensors.md defines
// the results.
//
//   - Validity: [Declarations] finds the declaration of a series, and [Source] and [Validity] apply it to stored readings.
//   - Gaps: [EffectOf] and [HeldUntil] say how long a value is in force, and [ConditionOf] judges a latest value.
//   - Counters: [Counter] derives the growth of a meter. [Totals] and [Increase] apply it to a period and to a sliding window.
//   - Tags: [Resolve] finds the series that a name stands for.
//   - Rollups: [Pieces] and [Counter.AddPiece] continue a series through expired hours.
//
// The package changes no stored reading and owns no resources. Its arithmetic is deterministic, because rules run it on every
// replica. The views of a database repeat validity and declared counters in SQL; a test in e2e compares the two.
package interpret
