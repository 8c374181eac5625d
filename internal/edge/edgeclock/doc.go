// Package edgeclock dates messages on a gateway whose system clock may be unset, stale or stepped, and repairs those
// times once the true time is known.
//
// The agent's time is the kernel's uptime plus an offset. An epoch ends when the offset changes or the process
// restarts. Each epoch has a correction, which is pending until the cluster or NTP confirms the time, and never changes
// afterwards. A message is therefore sent with the same time in every attempt.
//
// Corrections within one boot are exact. The length of a power cut is unknown, so earlier boots that never learned the
// time are placed just before their successor, and marked as estimated.
//
// A Clock does no I/O and has no lock. Its owner must store it before storing or sending a time that depends on a change.
package edgeclock
