// Package plan sizes a cluster for a fleet: nodes, shards, cores, memory, disk, network, and what a month of them
// amounts to. It is `sluice bench plan`.
//
// It calculates with the measured constants of constants.go and the product's own rules and limits. How devices and
// shards spread over the nodes is not calculated: telemetry.ShardOf and package placement are run at the planned size,
// and the fullest node decides. Gossip needs simulated time, and so runs in this package's tests (`make bench-gossip`).
//
// A plan is a function of its Config. It starts no process and measures nothing on this machine; docs/guides/sizing.md
// says what it leaves out.
//
//	p, err := plan.Make(ctx, cfg)
//	fmt.Println(p.Nodes, p.Shards, p.Node.Cores)
//	err = p.Report().WriteText(os.Stdout)
package plan
