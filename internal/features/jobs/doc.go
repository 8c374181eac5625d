// Package jobs has many devices do the same thing, at a pace and at times that an operator chooses, and follows how it goes.
// Devices speak the protocol of AWS IoT Core.
//
// A job is a record in the [catalog], which one shard has, and an execution for each device in the shard of that device (package
// internal/features/jobs/state). A [Service] on every node answers operators and devices. That of the node which leads the catalog's shard also
// rolls out: it reads the tallies of the shards, decides, writes the decision into the record, and then tells the shards.
//
//	job, err := service.Create(ctx, jobs.Spec{ID: "reboot", Targets: targets.Set{Groups: []string{"lamps"}}, Document: document})
//	err = service.Pause(ctx, "reboot", "the hotline is busy")
//
// # Invariants
//
//   - Nothing is told to a shard that is not in the record, and a record is replaced only by who has read its latest revision.
//     What shards are told is a total, not a step. So any node may take a step at any time, twice or late, and no more devices are
//     released than the rate and the stage allow.
//   - The service keeps nothing in memory that matters: another leader goes on from the record.
//   - Nothing is released while a shard of the job does not answer: its failures might be those that abort the job.
//   - Timers and retries are the shards' own, and go on without the catalog.
//   - Without a job that has not ended, Run sleeps.
//
// All methods may be called from any goroutine, Run from one.
package jobs
