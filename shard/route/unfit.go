package route

import (
	"slices"
	"time"
)

// Fitness tells which peers are slow.
type Fitness interface {
	// Unfit reports whether a peer may keep requests waiting although it is connected. It must not block.
	Unfit(peer string) bool
}

// unfitHintLife is how long an unfit peer is taken for the leader after a replica has named it. It has probably been
// replaced since, and may be unable to say so.
const unfitHintLife = time.Second

func (r *Router) unfit(peer string) bool {
	f := r.Fitness
	return f != nil && f.Unfit(peer)
}

// preferFit returns the fit peers, or all if none is fit.
func (r *Router) preferFit(peers []string) []string {
	if fit := slices.DeleteFunc(slices.Clone(peers), r.unfit); len(fit) > 0 {
		return fit
	}
	return peers
}
