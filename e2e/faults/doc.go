// Package faults shows that what was acknowledged is not lost. It starts a
// cluster of real processes, drives it with clients that keep a ledger of their
// acknowledgements and outlive the nodes, lets one fault of a table strike,
// heals it, and compares what the cluster holds with the ledger.
//
// # What it owns
//
// Everything below Config.Dir: the nodes' processes and directories, their
// power-loss disks (e2e/faults/disk), a PostgreSQL server where the fault is
// about one, and the histories of runs that failed.
//
// # Checks
//
//	C1  acknowledged is a subset of stored, through every node
//	C2  nothing is stored that was not sent, with the values it was sent with
//	C3  no reading is stored twice
//	C4  a device's messages are in the log in the order they were sent, and logs
//	    agree on every committed entry
//	C5  the states of all replicas of a shard are equal at the same index
//	C6  a read that begins after an acknowledgement shows what was acknowledged,
//	    whichever node is asked, and compare-and-set of device attributes is
//	    linearizable
//	C7  the rate of acknowledgements is back at 90 %, within the bound of the fault;
//	    within a minute where the machine does something else as well
//	C8  goroutines, descriptors and memory return to their earlier numbers
//	C9  the log applied again, without a fault, gives the states that the replicas
//	    have and the scores that are stored
//	C10 the metric that docs/guides/monitoring.md names for the fault has moved
//	C11 no command of QoS 1 that was acknowledged is lost, none comes to another
//	    device, none overtakes an earlier one, and no durable session is gone
//	C12 subscriptions were made and dropped on every node while the fault lasted;
//	    afterwards a publish through any node reaches exactly the present subscribers,
//	    once each, and no node keeps a route without a subscription (not checked with
//	    --no-routes, which tests use that run beside others)
//	C13 with --rules: the alert of the fault fires in a real Prometheus while the fault
//	    lasts, no other one does, and it ends afterwards
//
// # Determinism
//
// The seed decides what happens, but not between which messages: that depends on the
// machine. A run that failed can be judged again from its history, see Judge. Running
// its seed again may or may not show the failure. Schedules can be repeated exactly in
// the simulation (e2e/sim).
//
// # What it does not do
//
// It asserts no speed. It does not measure throughput (package bench does), and
// nothing of it is linked into the product.
//
// # Example
//
//	res, err := faults.Do(ctx, faults.Config{Binary: "bin/sluice", Dir: dir, Seed: 7, Load: faults.DefaultLoad}, faults.All()[0])
//	faults.Table(os.Stdout, []faults.Result{res})
package faults
