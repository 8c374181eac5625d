// Package bench measures Sluice from outside: load generators that speak MQTT
// over real sockets to real node processes, scenarios that run them, and checks
// that hold what a cluster has against what it acknowledged. The result of every scenario
// has a Report, with those checks as its verdict.
//
// It is a black box: it imports nothing of the ingest path, only the wire
// vocabulary of the public API and the local cluster. Every figure is taken
// with the load generator on the same machine, so CPU per message, read from
// the nodes' processes, is the steadier figure and messages per second the
// noisier one.
//
// The folders below hold what else only measurements and tests need: scenarios and
// cmd/sluice-bench, the benchmarks of components, which bin/sluice does not link; command,
// the flags that all benchmarks share; report, results as
// text and HTML; compare, other brokers under the same loads; floor, the least that a durable
// acknowledgement costs; million, a large fleet; devcluster,
// the local cluster, and simulate, the simulated devices, which `sluice dev` shows
// too; faults, the fault table; sim and simnet, shards and a network in simulated
// time; synth and nab, series that detectors are judged by; plan, the size of a
// cluster for a fleet; guard, which stages have become slower; and rivals.
//
//	res, err := bench.Run(ctx, bench.Load{Addrs: addrs, Connections: 50, Window: 16, Duration: 10 * time.Second})
//	fmt.Println(res.Rate(), res.Latency.ValueAtQuantile(99))
package bench
