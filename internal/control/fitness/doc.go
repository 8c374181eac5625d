// Package fitness finds nodes that still run but serve much worse than their peers, so that leaders and clients can leave them.
//
// Each node probes its peers through the queues and connections of the real traffic. An observer turns these samples into a
// [Report], which travels with the probes. [Judge] turns the reports into a [Verdict]. Neither uses a clock or does I/O; a
// [Monitor] is the loop around them. Nothing is stored or replicated, except the operator's [Override].
//
// Invariants:
//
//   - Evidence is relative to a majority of the nodes, so a uniformly slow cluster has no verdict.
//   - While any node is unfit, more than half of all nodes are running, available and fit.
//   - A verdict affects only leadership, the load balancer's check and client connections. Raft's safety does not depend on it.
//   - A node that sends no reports, because it is starting, is never suspected.
//
// DESIGN.md gives the reasons, and FORMAT.md the bytes.
package fitness
