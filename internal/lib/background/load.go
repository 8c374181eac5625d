package background

// Load says whether work that can wait for minutes, a snapshot or a compaction, should begin. Yielding shortens the wait for a
// core, but gives none back to a node that has too few.
type Load int

const (
	// Calm is a node that keeps up, however busy.
	Calm Load = iota
	// Behind is one whose clients wait long for their acknowledgements. Work begins when twice as much has piled up, which
	// bounds what a node leaves undone that never catches up.
	Behind
	// Replaying is one that is at work on the logs that it has started with. That ends, and nothing begins before.
	Replaying
)

// Patience is the factor by which work may pile up before it begins, unless the node is Replaying.
func (l Load) Patience() int {
	if l == Behind {
		return 2
	}
	return 1
}
