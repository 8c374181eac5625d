// Package conversion removes the compatibility setting that versions 1.2 and 1.3 stored for upgraded clusters.
//
// It runs when the cluster reaches feature.Version14, which ends the rollback to 1.3, and after the restore of an older backup.
// It first records in each rule the changes that can alter its actions, and then deletes the setting. Both steps are idempotent,
// so the next leader of the meta group continues after a failure. The shards follow in the same order.
package conversion
