package background

import (
	"sync/atomic"
	"time"
)

// Short slices keep single waits short, but flushes, snapshots and the garbage collector can together take more CPU time than
// a busy node has left. Queues then grow for as long as they coincide. So work pauses while acknowledgements are late.
const (
	// congestionLasts is the effect of one report. It spans the time to the next one.
	congestionLasts = 250 * time.Millisecond
	congestionLook  = 10 * time.Millisecond
	// A piece of work pauses for half of its time in total, and at least for pauseMin. Pauses do not add to its age.
	pauseMin = 3 * time.Second
	// Work never pauses in its first freeSlices. Small flushes cause no congestion, and a resize waits for them.
	freeSlices = 64
)

// congestedAt is the time of the latest report, or nil. It is global because the cores are.
var congestedAt atomic.Pointer[time.Time]

// ReportCongestion says whether acknowledgements take longer than usual. A report of congestion soon expires.
func ReportCongestion(congested bool) {
	if congested {
		congestedAt.Store(new(time.Now()))
	} else {
		congestedAt.Store(nil)
	}
}

func isCongested() bool {
	at := congestedAt.Load()
	return at != nil && time.Since(*at).Abs() < congestionLasts
}

// awaitCalm sleeps while the node is congested, unless the work has paused for too long.
func (w *Work) awaitCalm() {
	w.slices++
	if w.slices <= freeSlices {
		return
	}
	for w.paused < max(pauseMin, w.within/2) && isCongested() {
		began := time.Now()
		time.Sleep(congestionLook)
		w.paused += time.Since(began)
	}
}
