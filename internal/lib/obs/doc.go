// Package obs is how a process speaks to its operator: log/slog, as text or JSON, with a
// level that can be changed while it runs.
//
// # What is repeated is summed up
//
// Trouble repeats itself: a database that is away makes every shard of a node say so every
// second. [Log] writes the first line at once. Lines like it are counted, and told in one
// line after a second, then after ever longer pauses, and a last line says that it is over.
//
//   - Two lines are alike when level, message and attributes are equal. Of warnings and
//     errors, the shard, client, device, address or event that they are about may differ:
//     the first eight get lines of their own, and the sum names the others. So may times in
//     their text. How long something took, and the ports that the system has chosen for a
//     connection, may always differ.
//   - Of warnings and errors that differ in err alone, sixteen are kept apart. More of them
//     are summed up, with the latest err.
//   - Everything else makes another line, which is written at once. Nothing is dropped: a
//     line is written or counted in a later one, at the latest by [Log.Close].
//   - Lines below INFO are written as they come: who asks for them wants them all.
//
// A thing has one key in logs, metrics, spans and error reports ([Keys]). [Log.OnError] hands errors on, after they are summed up.
//
// # The libraries we build on
//
// hashicorp/raft wants an hclog.Logger ([Hclog]).
//
// # Metrics
//
// Counters begin at 0 ([Begin]), and a renamed gauge keeps its released name ([Gauges]).
//
//	log := obs.NewLog(os.Stderr, obs.Text, slog.LevelInfo)
//	defer log.Close()
//	logger := slog.New(log)
//	logger.Warn("flush", "shard", 7, "err", err)
package obs
