// Package health says what is wrong with a cluster, and what is under way in it.
//
// It has two halves:
//
//   - [Examine] judges a whole cluster, as one node sees it. It is pure: a list of checks, each a
//     function that looks at a [Cluster] and adds an alarm or a notice. A check more is a file, and
//     a line in the list.
//   - [Alarms] are those of one node. Whatever runs there adds a function that tells its alarms, as
//     it registers its metrics. The node sends them to whoever examines the cluster, so that every
//     node shows those of all.
//
// An alarm needs an operator, now or soon, and names the remedy. A notice can wait. Programs go by the code and
// subject of an alarm, never by its text.
//
//	alarms.RegisterOwn(certificates.Alarms)
//	found := health.Examine(&health.Cluster{State: meta.State(), Nodes: nodes, Shards: shards})
package health
