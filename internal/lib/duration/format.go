package duration

import (
	"strconv"
	"strings"
	"time"
)

// Format writes a duration that Parse reads back exactly. It uses days from 72 hours on, and omits trailing zero units: 48h, 1h30m, 7d.
func Format(d time.Duration) string {
	days := ""
	if d >= 3*day {
		if days, d = strconv.Itoa(int(d/day))+"d", d%day; d == 0 {
			return days
		}
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return days + text
}

// Approximate is Format with two units at most, for estimates: 2m10s, 42h40m, 5d3h.
func Approximate(d time.Duration) string {
	switch {
	case d >= 72*time.Hour:
		d = d.Round(time.Hour)
	case d >= time.Hour:
		d = d.Round(time.Minute)
	case d >= time.Second:
		d = d.Round(time.Second)
	}
	return Format(d)
}
