package datafile

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A label is a named value outside the rows: in the lines above a header, or around the records of a document.
type label struct{ name, value string }

var (
	zoneWords = regexp.MustCompile(`(?:GMT|UTC) ?[+-]\d{1,2}(?::?\d\d)?|[A-Z][A-Za-z]+(?:/[A-Z][A-Za-z_]+)+`)
	// zoneSpelled matches names such as Atlantic Daylight Time and Eastern Time.
	zoneSpelled = regexp.MustCompile(`(?i)\b(daylight|summer|standard|eastern|central|mountain|pacific|atlantic|european)[ _]time|\((eastern|central|mountain|pacific|[ecmp]t)\)`)
	// otherAbbreviations name zones, but are ambiguous or rare, so that no offset is assumed.
	otherAbbreviations = strings.Fields(`ADT AST NDT NST HDT HADT HAST BST IST IDT WAT CAT EAT SGT HKT PHT PKT NPT ICT MYT WIB WITA WIT GST
IRST AFT MMT UZT ART BRST CLT CLST COT PET VET UYT PYT BOT ECT AMT FJT PGT SST CHST AWDT AET NZT MET MEST MSD LST LDT`)
)

// mentionsZone reports whether a heading names a zone other than UTC.
func mentionsZone(heading string) bool {
	return zoneSpelled.MatchString(heading) || slices.ContainsFunc(wordsOf(heading), func(word string) bool {
		upper := strings.ToUpper(word)
		known := abbreviations[upper] != 0 || slices.Contains(otherAbbreviations, upper)
		return known && (strings.Contains(heading, upper) || strings.HasSuffix(word, "dt") || strings.Contains(heading, "("+word+")"))
	})
}

// zoneRank returns the position of a name in zoneNames, or -1. The path of a nested key is ignored.
func zoneRank(name string) int {
	return slices.Index(zoneNames, plainName(strings.TrimLeft(name[strings.LastIndexAny(name, "./")+1:], "# ")))
}

// zone looks for the zone of local times in the name of their column, in another column, and outside the rows.
func (d *decider) zone(c *candidate) error {
	columns := d.freeWhere(func(i int) bool {
		return (zoneRank(d.names[i]) >= 0 || d.holdsZones(i)) && d.p.columns[i].filled() > 0 && !slices.Contains(d.opt.Sensors, d.names[i]) &&
			(plainName(d.names[i]) != "tz" || d.p.columns[i].texts > 0) // Tz is also a torque
	})
	if d.f.TimeZone != "" || d.f.TimeStep > 0 || c.absolute() {
		return nil
	}
	slices.SortStableFunc(columns, func(a, b int) int { return zoneRank(d.names[a]) - zoneRank(d.names[b]) })
	for _, i := range columns {
		d.skip(i, "time zone")
	}
	if slices.ContainsFunc(columns, func(i int) bool { return d.zoneInColumn(c, i) }) {
		return nil
	}
	for _, i := range c.columns {
		if d.f.TimeZone = zoneIn(d.names[i]); d.f.TimeZone != "" {
			return nil
		}
	}
	if len(columns) > 0 {
		return d.unclear("column %s has time zones that are not understood: set --time-zone", shown(d.names[columns[0]]))
	}
	if err := d.zoneInLabels(); err != nil || d.f.TimeZone != "" {
		return err
	}
	for _, i := range c.columns {
		if mentionsZone(d.names[i]) || mentionsZone(cellAt(d.unitCells, i)) {
			return d.unclear("column %s may or may not use daylight saving time: specify its zone, such as --time-zone Europe/Berlin or --time-zone +01:00", shown(d.names[i]))
		}
	}
	return nil
}

// holdsZones reports whether a column with a vague name, such as "zone", has unmistakable time zones.
func (d *decider) holdsZones(i int) bool {
	c := &d.p.columns[i]
	return c.numbers == 0 && hasWord(d.names[i], []string{"zone", "timezone", "tz", "offset", "zona", "fuseau"}) &&
		c.all(func(cell string) bool { return len(cell) > 2 && zoneOf(label{value: cell}) != "" })
}

// zoneInColumn takes a constant column as the zone of the file, and appends a varying one to the time.
func (d *decider) zoneInColumn(c *candidate, i int) bool {
	if p := &d.p.columns[i]; !p.varies() && (!d.file.partial() || p.numbers > 0) {
		if d.f.TimeZone = zoneOf(label{d.names[i], string(p.prev)}); d.f.TimeZone != "" {
			return true
		}
	}
	readable := d.mostly(i, func(cell string) bool {
		_, err := (&clock{minutes: -1}).micros([]byte("2026-01-01 00:00 "+cell), noSeries)
		return err == nil
	})
	if !readable || d.f.TimeLayout != "" || c.best().numbers > 0 || c.hourEnds || len(d.times) > 1 {
		return false
	}
	if d.f.index(d.f.Time) >= 0 {
		d.f.Time = braced(d.f.Time)
	}
	d.f.Time += " " + braced(d.names[i])
	d.f.Columns[i].Is, d.f.Columns[i].Why = IsTime, ""
	return true
}

func (d *decider) zoneInLabels() error {
	slices.SortStableFunc(d.labels, func(a, b label) int { return zoneRank(a.name) - zoneRank(b.name) })
	var chosen label
	for _, l := range d.labels {
		switch z := zoneOf(l); {
		case d.f.TimeZone == "":
			d.f.TimeZone, chosen = z, l
		case z != "" && l.name == chosen.name && z != d.f.TimeZone:
			return d.unclear("the file names several time zones, %s and %s: set --time-zone", d.f.TimeZone, z)
		}
	}
	if d.f.TimeZone == "" && len(d.labels) > 0 {
		return d.unclear("the file names the time zone %q, which is not understood: set --time-zone", clip([]byte(d.labels[0].value)))
	}
	return nil
}

// zoneIn finds GMT+01:00 or Europe/Berlin in a text, or returns "".
func zoneIn(text string) string {
	for _, z := range zoneWords.FindAllString(text, -1) {
		z = strings.ReplaceAll(z, " ", "")
		if _, err := newZone(z); err == nil {
			return z
		}
	}
	return ""
}

// zoneOf returns the zone that a label states, or "". Offsets in minutes are not read, because JavaScript inverts their sign.
func zoneOf(l label) string {
	offset := func(seconds int) string { return time.Unix(0, 0).In(time.FixedZone("", seconds)).Format("-07:00") }
	x, err := strconv.ParseFloat(l.value, 64)
	switch {
	case err != nil, len(l.value) == len("+0100") && (l.value[0] == '+' || l.value[0] == '-' && l.value[1:] <= "1200"):
	case math.Abs(x) <= 14:
		return offset(int(x * 3600))
	case math.Abs(x) <= 14*3600 && math.Mod(x, 900) == 0:
		return offset(int(x))
	default:
		return ""
	}
	if _, err := newZone(l.value); err == nil {
		return l.value
	}
	if minutes, ok := abbreviations[l.value]; ok {
		return offset(minutes * 60)
	}
	return zoneIn(l.value)
}

// zoneLabels finds "Time zone: X" in the lines above a header. X may also be in the next cell, or in the cell below.
func zoneLabels(rows []sampled, header int64) (labels []label) {
	for n, row := range rows {
		if row.line >= header {
			break
		}
		for i, cell := range row.cells {
			name, value, _ := strings.Cut(strings.Replace(cell, "=", ":", 1), ":")
			if zoneRank(name) < 0 {
				if hasWord(cell, []string{"times", "timestamps", "timezone", "zone", "zeiten"}) {
					labels = appendZoneIn(labels, cell)
				}
				continue
			}
			value = strings.TrimSpace(value)
			if below := rows[min(n+1, len(rows)-1)]; value == "" && i > 0 && below.line < header && zoneOf(label{name, cellAt(below.cells, i)}) != "" {
				value = below.cells[i]
			}
			if value = cmp.Or(value, cellAt(row.cells, i+1)); value != "" {
				labels = append(labels, label{name, value})
			}
		}
	}
	return labels
}

// appendZoneIn adds the zone that a text such as "All times are UTC+1" mentions, if any.
func appendZoneIn(labels []label, text string) []label {
	if z := zoneIn(text); z != "" {
		return append(labels, label{"timezone", z})
	}
	return labels
}
