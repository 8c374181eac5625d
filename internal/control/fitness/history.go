package fitness

import (
	"slices"
	"time"
)

// Time is counted in rounds of probes. A process that is paused counts none, and so does not blame its peers for the pause.
const (
	interval = 500 * time.Millisecond // that of the transport's pings, with which the probes share their wake-ups
	second   = int(time.Second / interval)
	minute   = 60 * second

	windowRounds = 10 * second

	// A finding ends after the recovery time, which doubles with each relapse until forgetAfter passes without one.
	recoveryMin = 30 * second
	recoveryMax = 16 * minute
	forgetAfter = 30 * minute
)

// window holds one sample for each recent round; 0 is a round without one.
type window [windowRounds]time.Duration

func (w *window) set(round int, d time.Duration) { w[round%windowRounds] = d }

// largest returns the nth largest sample, counting from 1.
func (w *window) largest(n int) time.Duration {
	sorted := *w
	slices.Sort(sorted[:])
	return sorted[windowRounds-n]
}

// record keeps a finding until its subject has recovered.
type record struct {
	Finding
	healthy  int // rounds since the latest evidence
	recovery int // rounds that end the finding; 0 without a recent one
}

func (r *record) raise(f Finding) {
	if r.Cause == None {
		r.recovery = min(max(2*r.recovery, recoveryMin), recoveryMax)
	}
	r.Finding = f
	r.healthy = 0
}

// pass counts a healthy round.
func (r *record) pass() {
	r.healthy++
	if r.healthy >= r.recovery {
		r.Finding = Finding{}
	}
	if r.healthy >= r.recovery+forgetAfter {
		r.recovery = 0
	}
}

// exceeds reports whether a delay is evidence. A finding lasts until the delay is well below the floor that began it.
func (r *record) exceeds(delay, floor, reference time.Duration) bool {
	if r.Cause != None {
		floor /= 2
	}
	return delay > floor && delay > slowFactor*reference
}
