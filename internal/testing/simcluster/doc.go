// Package simcluster runs whole nodes in the process of a test, in simulated time.
//
//	simcluster.Run(t, simcluster.Config{Nodes: 3, Shards: 4}, func(t *testing.T, c *simcluster.Cluster) {
//		n := c.Nodes()
//		client, err := n[0].DialMQTT(simcluster.Connect{Client: "pump"})
//		...
//		n[0].Crash()
//		c.Must("n1 is ready", n[1].Ready)
//	})
//
// Broker, HTTP, ingestion, sessions, shards, Raft, meta group, placement, gossip, transport, log and Parquet store are those of
// the binary. Simulated are time (testing/synctest), the network, the wall clock of each node, and the disk under the log and
// the Parquet files, which loses unsynced sectors and names.
//
// # Limits
//
//   - Identity and snapshots are in a real directory, so a crash keeps them whether they were synced or not.
//   - A paused node sends and receives nothing, and afterwards finds the packets that have arrived meanwhile. Its timers keep
//     running, because a goroutine cannot be suspended.
//   - The seed determines the faults and the network's delays. Raft, memberlist and the Go scheduler have random sources of their own.
//
// Tests with real processes (make faults) cover the first two. SIM_LOG=1 prints the logs of the nodes.
package simcluster
