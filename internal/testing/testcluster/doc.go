// Package testcluster gives a test a cluster of simulated nodes or of real processes.
//
//	func TestReadingIsStored(t *testing.T) {
//		testcluster.Simulate(t, func(t *testing.T) {
//			nodes := testcluster.Start(t).Nodes()
//			out, err := testcluster.Command(t, "status", "--api", nodes[0].URL()).CombinedOutput()
//			...
//		})
//	}
//
// [Start] returns real processes, except inside [Simulate]. There, the nodes, the commands, the clients and the test share one
// process, a simulated network and simulated time. Configuration files, data directories and logs are real in both cases.
// With TEST_CLUSTER=processes, or a binary in TEST_CHILD_BINARY, Simulate runs the same test on real processes.
//
// # Rules for a simulated test
//
//   - Open connections with package tcp, the API client or http.DefaultClient, and servers with testenv.NewServer.
//   - Time advances only while every goroutine waits for a channel, a timer or the simulated network. A goroutine that waits
//     for a real socket, or for a mutex whose holder sleeps, stops the time until the test's timeout prints all stacks.
//     Package slowlock has a mutex for such holders.
//   - Commands run one at a time.
//   - Databases, browsers, other programs that connect, signals other than SIGTERM and SIGKILL, and measurements of CPU time
//     or memory need real processes.
//
// SIM_SEED selects the delays of the network. The order of goroutines is not seeded.
package testcluster
