// Package rollout brings a version of firmware to a fleet in stages, watches what the updated devices do, and takes it back
// if they do badly.
//
// A rollout is a record among the settings of the meta group, and a job of the same id that holds at each stage. The node
// that leads the meta group asks all shards for a census every few seconds (package watch), has it judged (package cohort), and
// changes the record. Then it makes the jobs follow the record.
//
//	running ──> completed ─┐
//	   ├──────> canceled ──┤ (an operator)
//	   └──────> halting <──┘ ──> halted: the job is canceled, and there is one for each version to go back to
//
// # Invariants
//
//   - A decision is committed before anything is done about it, and only if the record is still the one that was judged.
//     What follows may be repeated. So any node can go on at any point, and a deposed leader does no harm.
//   - A stage ends only on a census of all shards.
//   - Nothing runs while there is no rollout.
//
// All methods may be called from any goroutine; Run works on the caller's.
package rollout
