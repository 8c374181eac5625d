package block

// roundPrefix precedes a block on its way to the leader, from feature level 20. It never enters the log.
const roundPrefix = 0x02

// AppendRound appends a block with the mark of a common round, in which it may wait for the blocks of other shards and nodes.
func AppendRound(dst, data []byte) []byte {
	dst = append(dst, roundPrefix)
	return append(dst, data...)
}

// CutRound removes the mark of AppendRound, and reports whether data had it.
func CutRound(data []byte) (rest []byte, found bool) {
	if len(data) > 1 && data[0] == roundPrefix && data[1] == EntryKind {
		return data[1:], true
	}
	return data, false
}

// InRound reports whether a proposal or a log entry belongs to a common round, in a cluster that has them. Its leaders commit
// only the blocks of rounds in the merged format.
func InRound(data []byte) bool {
	_, found := CutRound(data)
	return found || IsMerged(data)
}
