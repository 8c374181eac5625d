// Package route finds the leader of a shard from any node and asks it. Blocks and session
// batches take this way to the log, and so do reads, what operators say about a device, and lists
// of which every shard has a part.
//
// A Router knows the leader from this node's replicas, or from an answer that named another
// one, and asks again if it was wrong. It owns no goroutine and no connection: a Caller reaches
// the other nodes, and a Host is the replicas of this one. It remembers what is sent and not
// answered, so that callers are told when another leader becomes known (ErrMoved). It also
// gathers questions for retained messages, so that one frame carries many.
//
// # Promises under concurrency and failure
//
// All methods may be called from any goroutine.
//
// Propose and Submit never block, and done is called exactly once. After rpc.NotLeaderError and
// rpc.ErrBusy nothing has been taken. After any other error the outcome is unknown until the
// same is sent again.
//
// Reads are answered by a replica that has proved that it leads, so everything acknowledged
// before the question is in the answer.
//
// A put of attributes has one effect and one answer, however often it is sent. After an
// OutcomeUnknownError it may have been applied.
//
//	router := route.New(self, host, caller, directory)
//	router.Propose(id, rpc.Proposal{Data: block}, func(answer rpc.Answer, err error) { ... })
//	points, err := router.Readings(ctx, query) // flushed and unflushed rows as one
package route
