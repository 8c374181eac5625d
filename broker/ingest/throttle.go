package ingest

import "time"

const (
	// stallsMin is the number of consecutive stalls after which a publisher bypasses the rounds.
	stallsMin = 3
	// reactionPeriods is the longest time from an acknowledgement to the publish that it has released, which is mostly the
	// network's round trip. A round adds at most a fifth to a longer one.
	reactionPeriods = 5
	// A publisher keeps bypassing the rounds while that shortens the interval of its publishes by 1/gainShare.
	gainShare = 10
	// usualSamples averages random intervals to within about a tenth.
	usualSamples = 64
	// creditPeriods is the longest pause that a fast publisher can make without returning to the rounds.
	creditPeriods = 40
	// bypassPeriods ends a bypass, because the publisher may only have raised its own rate. Recognizing it again takes 1% of that.
	bypassPeriods = 400
	// A bypass that ends within gainPeriods has gained nothing. The next one then waits for a number of publishes, which grows
	// up to holdMax: half of the queue of a default Mosquitto bridge.
	gainPeriods = 20
	holdMin     = 8
	holdMax     = 512
)

// throttle decides whether the common rounds limit the rate of one publisher. MQTT 3.1.1 and HTTP do not tell the size of a
// client's window, but a full window shows as a stall: a burst, and then silence until the acknowledgement. A publisher
// with a timer can look the same, so a bypass lasts only while it makes the publisher faster.
type throttle struct {
	open         int32 // publishes without an outcome
	openAtLatest int32 // after the latest publish
	published    time.Duration
	acknowledged time.Duration

	burstStart     time.Duration
	burstPublishes int32

	window   int32         // open publishes at the latest stall
	reaction time.Duration // from the acknowledgement to the end of that stall

	streakStart     time.Duration
	streakStalls    int32
	streakPublishes int32

	usual   time.Duration // moving average of the intervals in the rounds; 0 if unknown
	samples int32         // in usual, up to usualSamples

	interval    time.Duration // between publishes that a bypass must achieve
	bypassStart time.Duration
	bypassEnd   time.Duration // 0 in the rounds; each publish adds interval

	hold     int32 // publishes until the next bypass, unless the publisher gets faster
	lastHold int32
}

// active reports whether the state is still needed.
func (t *throttle) active(now, period time.Duration) bool {
	return t.open > 0 || now < t.bypassEnd || now-t.acknowledged <= reactionPeriods*period
}

// begin records a publish, and reports whether it bypasses the rounds. On a quiet node no publish waits, so none can stall.
func (t *throttle) begin(now, period time.Duration, quiet bool) bool {
	switch {
	case t.bypassEnd != 0 && t.bypassExpired(now, period):
		t.endBypass(period)
		t.restartStreak(now)
	case t.bypassEnd != 0:
	case quiet || !t.active(now, period) || t.published == 0:
		t.restartStreak(now)
	default:
		pause := now - t.published
		t.samples = min(t.samples+1, usualSamples)
		t.usual += (pause - t.usual) / time.Duration(t.samples)
		if t.acknowledged > t.published && pause >= period/5 {
			t.endBurst(now, period)
		}
	}
	t.open++
	t.openAtLatest = t.open
	t.published = now
	if t.bypassEnd != 0 {
		t.bypassEnd = min(t.bypassEnd+t.interval, now+creditPeriods*period)
		return true
	}
	t.burstPublishes++
	t.streakPublishes++
	t.hold = max(0, t.hold-1)
	return false
}

// end records the outcome of a publish.
func (t *throttle) end(now time.Duration) {
	t.open--
	t.acknowledged = now
}

func (t *throttle) restartStreak(now time.Duration) {
	t.streakStart = now
	t.streakStalls = 0
	t.streakPublishes = 0
	t.burstStart = now
	t.burstPublishes = 0
}

// endBurst handles the first publish after a silence with an acknowledgement.
func (t *throttle) endBurst(now, period time.Duration) {
	stalled := t.stalled(now, period)
	t.window = t.openAtLatest
	t.reaction = now - t.acknowledged
	if !stalled {
		t.restartStreak(now)
		return
	}
	t.burstStart = now
	t.burstPublishes = 0
	t.streakStalls++
	if t.streakStalls < stallsMin {
		return
	}
	// Random traffic passes for stalls when it happens to be slow, and its usual rate would then look like a gain.
	interval := min(t.usual, (now-t.streakStart)/time.Duration(t.streakPublishes))
	if t.hold == 0 || interval < t.interval {
		t.interval = interval - interval/gainShare
		t.bypassStart = now
		t.bypassEnd = now
	}
	t.restartStreak(now)
}

// stalled reports whether the publisher seems to have waited for the acknowledgement. Random traffic has silences too, but
// they neither end with the acknowledgement nor repeat the same window and round trip.
func (t *throttle) stalled(now, period time.Duration) bool {
	burst := t.published - t.burstStart
	spacing := burst / time.Duration(max(1, t.burstPublishes-1))
	if burst > 2*period || now-t.published < spacing+period/5 { // a shorter silence costs less than a fifth of the rate
		return false
	}
	reaction := now - t.acknowledged
	sameWindow := max(t.openAtLatest-t.window, t.window-t.openAtLatest) <= t.window/4
	jitter := (reaction - t.reaction).Abs()
	// A window that is spread over several rounds has another size at each silence, but its bursts are a whole round apart.
	splitWindow := now-t.published >= period-period/5 && jitter <= period/10
	return reaction <= period/10 || sameWindow && jitter <= period/4 || splitWindow
}

// bypassExpired gives the first burst half a period, because it has had no early acknowledgement yet.
func (t *throttle) bypassExpired(now, period time.Duration) bool {
	age := now - t.bypassStart
	return now > t.bypassEnd && age > period/2 || age > bypassPeriods*period
}

func (t *throttle) endBypass(period time.Duration) {
	if t.bypassEnd-t.bypassStart > gainPeriods*period {
		t.lastHold = 0
	} else {
		t.lastHold = min(max(holdMin, 4*t.lastHold), holdMax)
	}
	t.hold = t.lastHold
	t.bypassEnd = 0
}
