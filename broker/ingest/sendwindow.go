package ingest

import "time"

// slowCommit is far above a commit on nodes that keep up, and far below the time for which clients wait for a CONNACK.
const slowCommit = time.Second

// sendWindow bounds the messages of one shard that are under way, like TCP's congestion window. A backlog then waits in full
// blocks at its origin. In the shard's log, it would delay CONNECTs until clients give up and send everything again.
type sendWindow struct {
	extra int // full blocks beyond the first
}

// allows reports whether so many messages may be under way.
func (w *sendWindow) allows(messages int) bool { return messages <= (1+w.extra)*blockMessagesMax }

// committed takes the time from sending a block to its response.
func (w *sendWindow) committed(took time.Duration) {
	if took < slowCommit {
		w.extra = min(w.extra+1, inFlightMax-1)
	} else {
		w.extra /= 2
	}
}
