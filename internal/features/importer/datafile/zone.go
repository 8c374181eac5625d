package datafile

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// zone turns the time on a wall into an instant. In the hour that comes twice a year it goes by the
// order of the file: where the clock of a series jumps back, or stands still for a step of an hour,
// the second one has begun.
type zone struct {
	name       string
	place      *time.Location
	descending bool // the file has its newest line first

	// Between these times on the wall the offset is the same and nothing is near.
	from, to, offset int64
	near             map[string]*hand // series that are near a change of the clocks
	unsure           int64            // times in a double hour of which the file has only one
}

// hand is where the clock of a series was last.
type hand struct {
	wall, step int64
	second     bool  // the second of the two hours has begun
	open       int64 // times in the double hour so far
}

// margin is how far from a change of the clocks nothing is double or missing.
const margin = 26 * 3600 * second

// abbreviations of zones that mean one thing nearly everywhere, in minutes east of UTC. Those of North
// America are the ones of RFC 822. BST, IST and others mean several.
var abbreviations = map[string]int{
	"WET": 0, "WEST": 60, "CET": 60, "CEST": 120, "MEZ": 60, "MESZ": 120, "EET": 120, "EEST": 180, "MSK": 180, "TRT": 180,
	"EST": -300, "EDT": -240, "CST": -360, "CDT": -300, "MST": -420, "MDT": -360, "PST": -480, "PDT": -420, "AKST": -540, "AKDT": -480, "HST": -600,
	"JST": 540, "KST": 540, "AEST": 600, "AEDT": 660, "ACST": 570, "ACDT": 630, "AWST": 480, "NZST": 720, "NZDT": 780, "SAST": 120, "BRT": -180,
}

// germanNames of zones, as the tables of the zones have them.
var germanNames = map[string]string{"MEZ": "CET", "MESZ": "CEST"}

// newZone reads the name of a zone, or a fixed offset: Europe/Berlin, +01:00, UTC.
func newZone(name string) (*zone, error) {
	if name == "" || strings.EqualFold(name, "utc") || name == "Z" {
		return nil, nil
	}
	z := &zone{name: name, near: map[string]*hand{}}
	text := strings.TrimPrefix(strings.TrimPrefix(strings.ToUpper(name), "UTC"), "GMT")
	if text != "" && (text[0] == '+' || text[0] == '-') {
		if offset, ok := moment.ParseOffset(text); ok {
			z.place = time.FixedZone(name, offset)
			return z, nil
		}
	}
	var err error
	if z.place, err = time.LoadLocation(name); err != nil || name == "Local" {
		return nil, fmt.Errorf("unknown time-zone %s: use a name like Europe/Berlin, or an offset like +01:00", strconv.Quote(name))
	}
	return z, nil
}

// fresh returns the same zone without what it has seen.
func (z *zone) fresh() *zone {
	if z == nil {
		return nil
	}
	return &zone{name: z.name, place: z.place, near: map[string]*hand{}}
}

// offsetAt is the offset from UTC at an instant, in microseconds, and the zone's name then.
func (z *zone) offsetAt(us int64) (offset int64, name string) {
	name, s := time.UnixMicro(us).In(z.place).Zone()
	return int64(s) * second, name
}

// instant says when it was. named is the abbreviation that the file gives, "" for none.
func (z *zone) instant(wall int64, named string, of series) (int64, error) {
	if named == "" && wall >= z.from && wall < z.to {
		if len(z.near) > 0 {
			z.leave(of())
		}
		return wall - z.offset, nil
	}
	before, nameBefore := z.offsetAt(wall - margin)
	after, nameAfter := z.offsetAt(wall + margin)
	if named != "" {
		if n := germanNames[named]; n != "" {
			named = n
		}
		switch named {
		case strings.ToUpper(nameBefore):
			return wall - before, nil
		case strings.ToUpper(nameAfter):
			return wall - after, nil
		}
		return 0, fmt.Errorf("%s is not an abbreviation of time zone %s", named, z.name)
	}
	if before == after {
		z.settle(wall)
		if len(z.near) > 0 {
			z.leave(of())
		}
		return wall - before, nil
	}
	first, _ := z.offsetAt(wall - before)
	second, _ := z.offsetAt(wall - after)
	switch {
	case first == before && second == after:
		return z.twice(wall, before, after, of()), nil
	case first == before:
		z.pass(of(), wall, !z.descending)
		return wall - before, nil
	case second == after:
		z.pass(of(), wall, z.descending)
		return wall - after, nil
	}
	return 0, fmt.Errorf("%s does not exist in %s because the clocks went forward: if the data ignores daylight saving time, use a fixed offset: --time-zone %s",
		time.UnixMicro(wall).UTC().Format("2006-01-02 15:04"), z.name, time.UnixMicro(0).In(time.FixedZone("", int(before/1_000_000))).Format("-07:00"))
}

// pass takes note of a time beside the double hour. ahead says that the series has not come to it yet.
func (z *zone) pass(series string, wall int64, ahead bool) {
	if ahead {
		z.leave(series)
	}
	z.hand(series).move(wall)
}

// settle remembers the stretch around wall in which the offset is the same.
func (z *zone) settle(wall int64) {
	z.offset, _ = z.offsetAt(wall)
	start, end := time.UnixMicro(wall - z.offset).In(z.place).ZoneBounds()
	z.from, z.to = 0, timeMax
	if !start.IsZero() {
		z.from = start.UnixMicro() + z.offset + margin
	}
	if !end.IsZero() {
		z.to = end.UnixMicro() + z.offset - margin
	}
}

func (z *zone) hand(series string) *hand {
	h := z.near[series]
	if h == nil {
		h = &hand{wall: -1}
		z.near[series] = h
	}
	return h
}

func (h *hand) move(wall int64) {
	if h.wall >= 0 && wall != h.wall {
		h.step = max(wall-h.wall, h.wall-wall)
	}
	h.wall = wall
}

// leave forgets a series that is past the change.
func (z *zone) leave(series string) {
	if h := z.near[series]; h != nil {
		if !h.second {
			z.unsure += h.open
		}
		delete(z.near, series)
	}
}

// twice decides between the two hours.
func (z *zone) twice(wall, before, after int64, series string) int64 {
	h := z.hand(series)
	back := wall < h.wall
	if z.descending {
		back = h.wall >= 0 && wall > h.wall
	}
	if h.open > 0 && (back || wall == h.wall && h.step >= before-after) {
		h.second = true
	}
	h.open++
	h.move(wall)
	if h.second != z.descending {
		return wall - after
	}
	return wall - before
}

// doubtful is how many times could lie in either hour.
func (z *zone) doubtful() int64 {
	n := z.unsure
	for _, h := range z.near {
		if !h.second {
			n += h.open
		}
	}
	return n
}
