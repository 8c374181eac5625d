// Package queue is the edge agent's store-and-forward queue. It has three stages over one disklog.Log:
//
//   - The journal syncs incoming messages before they are acknowledged.
//   - The worker passes them through an edge.Processor, and seals the results into compressed batches.
//   - The Outbox holds batches and events until the cluster acknowledges them. It keeps delivered batches while there is
//     room, and sends them again to a cluster that may have lost them.
//
// Invariants:
//
//   - trimmed journal <= snapshot of the processor <= sealed position <= end of the journal. If no snapshot can be
//     written, the journal is trimmed nevertheless, and the next start reports a Loss.
//   - A record leaves the Outbox only by an acknowledgement, or with a Loss that is stored in the same write.
//   - Nothing is sent until the corrections of the clock are final and durable.
//   - Memory does not depend on the length of the queue.
//
// An I/O error other than a full disk ends Run, and the process must exit. FORMAT.md describes the records.
package queue
