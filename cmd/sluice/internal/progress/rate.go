package progress

import "time"

// rate is the growth per second over the last rateSpan.
type rate struct {
	at    []time.Time
	units []int64
}

const rateSpan = 3 * time.Second

func (r *rate) add(now time.Time, units int64) float64 {
	r.at, r.units = append(r.at, now), append(r.units, units)
	for len(r.at) > 2 && now.Sub(r.at[1]) > rateSpan {
		r.at, r.units = r.at[1:], r.units[1:]
	}
	span := now.Sub(r.at[0]).Seconds()
	if span <= 0 {
		return 0
	}
	return float64(units-r.units[0]) / span
}
