// Package engine evaluates PromQL over the readings of a cluster, with Prometheus' own engine.
//
// An [Engine] splits an expression, and a [Worker] evaluates its parts on the shards of a node; see DESIGN.md. Both enforce the
// [Limits]. A result covers all shards that can have a matching series; if one does not answer, the query fails. Within a part,
// each device has one set of labels, even if its attributes change meanwhile.
//
// An [Engine] owns the queue of queries and starts goroutines only for the duration of a call. It is safe for concurrent use.
//
//	e := engine.New(logger, engine.DefaultLimits, router)
//	err := e.Evaluate(ctx, engine.Query{Expr: "avg by (site) (temperature)", Start: now}, func(r *promql.Result) error { ... })
package engine
