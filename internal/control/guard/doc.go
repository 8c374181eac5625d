// Package guard refuses changes of a cluster that are unsafe, with the reason and the remedy: those that
// cost a quorum, those after which the loss of a zone would, and one change while another is under way.
//
// The rules are pure functions of a View. Guard.Do judges by the latest state of the meta group and commits
// by compare-and-set (meta.Guarded), so that of two operators the second is judged by what the first has
// decided, whichever nodes they ask.
//
// A change that takes long is either visible in the state, as moves and nodes that leave are, or announced
// with Begin, as a document of the meta group.
//
// It owns no goroutine and no state. It does not know what happens after a decision: a node may fail
// a moment later.
//
//	err := g.Do(ctx, func(v *guard.View) ([]meta.Command, error) {
//		return []meta.Command{meta.SetReplicas{Replicas: 5}}, v.MaySetReplicas(5)
//	})
package guard
