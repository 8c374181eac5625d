package interpret

import (
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

const (
	// totalsTolerance is the share by which a suggested type may change the total of a series.
	totalsTolerance = 0.005
	// resetSlot is the resolution of a suggested time of reset. All time zones are multiples of it.
	resetSlot = hour / 4
	// dailyResetsMin resets must agree on a time of day.
	dailyResetsMin = 2
)

func totalsOf(d *sensor.Declaration, histories []History) (each []float64, sum float64) {
	var t Totals
	for _, h := range histories {
		t.Reset(d)
		for i, value := range h.Values {
			if d.Allows(value) {
				t.Add(h.Times[i], value)
			}
		}
		each = append(each, t.Until(math.MaxInt64))
		sum += each[len(each)-1]
	}
	return each, sum
}

func agree(a, b []float64) bool {
	for i := range a {
		if math.Abs(a[i]-b[i]) > totalsTolerance*math.Abs(a[i]) {
			return false
		}
	}
	return true
}

// compareTotals keeps a counter type only if it confirms the total that queries infer without it. Otherwise one of the two is
// wrong, and only the owner of the meter knows which. A modulus is exempt: its evidence explains every difference.
func compareTotals(d *sensor.Declaration, histories []History, note func(string, ...any)) {
	if !d.Type.Counts() {
		return
	}
	_, before := totalsOf(&sensor.Declaration{}, histories)
	inferred, _ := totalsOf(&sensor.Declaration{ErrorCodes: d.ErrorCodes}, histories)
	candidates := []sensor.Declaration{*d}
	if at, ok := dailyReset(d, histories); ok && d.Modulus == 0 {
		daily := *d
		daily.Type = sensor.ResettingCounter
		daily.ResetAt = at
		candidates = []sensor.Declaration{daily, *d}
	}
	var others []string
	for i := range candidates {
		c := &candidates[i]
		each, after := totalsOf(c, histories)
		if c.Modulus == 0 && !agree(inferred, each) {
			others = append(others, fmt.Sprintf("%.10g with %s", after, describeType(c)))
			continue
		}
		*d = *c
		if d.ResetAt != "" {
			note("reset_at: it restarts daily at about %s UTC; if that is a local time, write it with time_zone", d.ResetAt)
		}
		note("total: %.10g before, %.10g with this declaration", before, after)
		return
	}
	d.Type = ""
	note("no type: cannot tell which total is right, so compare them with the meter and declare the type yourself")
	note("total: %.10g before", before)
	for _, text := range others {
		note("total: %s", text)
	}
}

func describeType(d *sensor.Declaration) string {
	if d.ResetAt != "" {
		return fmt.Sprintf("type: %s, reset_at: %q", d.Type, d.ResetAt)
	}
	return "type: " + string(d.Type)
}

// dailyReset returns the time of day at which the counter has restarted on most days. A restart is a deep fall that the next
// rise does not undo. Of the slots that fit equally many, the first of the UTC day is taken.
func dailyReset(d *sensor.Declaration, histories []History) (string, bool) {
	const slots = day / resetSlot
	var votes [slots]int
	days := 0
	for _, h := range histories {
		active := map[int64]bool{}
		h.eachRestart(d, func(from, to int64) {
			for slot := from/resetSlot + 1; slot <= min(to/resetSlot+1, from/resetSlot+slots); slot++ {
				if start := slot * resetSlot; start <= to || start-resetSlot <= from {
					votes[(slot%slots+slots)%slots]++
				}
			}
		})
		for _, t := range h.Times {
			active[t/day] = true
		}
		days += max(0, len(active)-1)
	}
	best := 0
	for slot, n := range votes {
		if n > votes[best] {
			best = slot
		}
	}
	at := time.UnixMicro(int64(best) * resetSlot).UTC().Format("15:04")
	return at, votes[best] >= dailyResetsMin && 2*votes[best] > days
}

// eachRestart visits the periods in which the counter may have restarted: from its last high reading to the last one before it
// rises from a low value.
func (h *History) eachRestart(d *sensor.Declaration, visit func(from, to int64)) {
	var high, low Point
	fallen := false
	for i, value := range h.Values {
		p := Point{h.Times[i], value}
		switch {
		case !d.Allows(value):
		case value < high.Value/2 && (!fallen || value <= low.Value):
			fallen = true
			low = p
		case fallen && value < high.Value/2:
			visit(high.Time, low.Time)
			fallthrough
		default:
			fallen = false
			high = p
		}
	}
}
