// Package readings applies blocks of telemetry: it recognises repeats, keeps the latest value of every
// sensor, and tells the other components what a message says. What becomes a row of the store is marked,
// and package shard/machine keeps it until it is stored.
//
// # Invariants
//
//   - A block of an (origin, epoch) applies if its sequence is last+1. A repeat gets its first
//     answer, and a gap is answered with the sequence to send again from. Anything else is
//     unknown and must never be acknowledged.
//   - received = quarantined + duplicate + applied, in messages.
//
// DESIGN.md has the reasons.
//
//	res, applied, ok := s.ApplyBlock(at, block)
package readings
