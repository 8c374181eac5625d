// Package admission decides whether a node takes telemetry, by the room that logs have: its own, and
// those of the other nodes.
//
// A log may take a share of its disk (package backlog measures that), and a disk can be full whoever
// fills it. A node without room needs none for what its clients send, as long as others can commit
// it. One that has room is of no use alone.
//
// A Control owns a backlog.Meter and looks once a second. It tells the shards and the log of its
// node when to save room; Refusal, Space and Alarms answer at once, from any goroutine.
//
//	c, err := admission.New(logger, reg, admission.Config{Data: dir, SegmentBytes: 64 << 20}, log)
//	go c.Run(ctx, host, others)
//	intake := ingest.NewIntake(c.Refusal, nil)
package admission
