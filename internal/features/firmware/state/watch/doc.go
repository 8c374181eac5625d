// Package watch is the component of a shard that tells how the devices of a rollout are.
//
// Most of that the shard knows anyway: the executions of the job, attributes, when a device was heard. But an anomaly may be
// over before anybody looks, so for each job that is watched the component keeps when its devices were last anomalous. It
// keeps nothing of other devices, and nothing at all between rollouts. ../FORMAT.md has the bytes.
//
//	router.Call(ctx, shard, watch.Begin(job, ignored))
//	answer, err := router.Query(ctx, shard, watch.Kind, watch.Question{Job: job, Rules: rules, Now: now}.Encode())
//	router.Call(ctx, shard, watch.End(job))
package watch
