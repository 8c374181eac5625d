// Package upgrade takes a cluster from one release to another while it serves, and says how far that is.
//
// [Examine] and [Describe] judge a status. A [Roll] has the nodes restarted one by one. It runs outside the cluster, in
// the operator's command, and knows only what /api/v1/status of the release before tells, too. It keeps no state: run
// again, in either direction, it goes on from what the nodes run. It does not bring programs to machines, which is the
// business of whoever manages them, and it never finishes an upgrade: that is meta.Meta.RaiseLevel.
//
//	roll := upgrade.Roll{Version: "1.4.0", Patience: 5 * time.Minute, Status: cl.Status, Restart: bySSH, Waiting: show, Done: tell}
//	plan, err := roll.Plan(&status)
//	err = roll.Run(ctx, plan)
package upgrade
