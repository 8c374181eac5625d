package datafile

import (
	"bytes"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// A companion is a column that describes the value in another: its quality, unit or hemisphere.

// subjectOf returns the column that a companion such as flow_quality describes, or "" for the whole row. words are those
// that make it a companion. ok is false if its name refers to something that has no column.
func (d *decider) subjectOf(i int, words []string) (name string, ok bool) {
	stem := stemOf(d.names[i], words, fillerWords)
	repeated := false
	for k, other := range d.names {
		if k == i || d.f.Columns[k].Is == IsTime {
			continue
		}
		own := stemOf(other, fillerWords)
		if len(stem) > 0 && slices.Equal(stem, own) || other != "" && strings.HasPrefix(d.names[i], other) && slices.Contains(words, plainName(d.names[i][len(other):])) {
			return other, true
		}
		repeated = repeated || unnumbered(other) == unnumbered(d.names[i])
	}
	for k := i - 1; repeated && k >= 0; k-- { // Flow, Quality, Level, Quality
		if other := d.names[k]; !hasWord(other, qualityWords) && !hasWord(other, unitNames) && d.f.Columns[k].Is != IsTime {
			return other, true
		}
	}
	return "", len(stem) == 0
}

// units detects columns of units and of hemispheres.
func (d *decider) units() {
	for i, name := range d.names {
		c := &d.p.columns[i]
		if d.used(i) || slices.Contains(d.opt.Sensors, name) {
			continue
		}
		if of := d.coordinateOf(i); of != "" {
			d.f.Columns[i] = Column{Name: name, Is: IsUnit, Of: of}
			continue
		}
		if !hasWord(name, unitNames) || !c.some(isKnownUnit) || c.values["A"] && c.values["B"] { // units of a plant
			continue
		}
		of, ok := d.subjectOf(i, unitNames)
		if values := d.measurements(i); of == "" && d.role(IsSensor) < 0 && len(values) > 1 {
			if ok = ok && slices.Contains(values, i-1); ok {
				of = d.names[i-1]
			}
		}
		if ok {
			d.f.Columns[i] = Column{Name: name, Is: IsUnit, Of: of}
		}
	}
}

// signedDegrees as the unit of a column says that N, S, E and W beside its numbers are hemispheres.
const signedDegrees = "signed degrees"

// isCoordinate reports whether a name is that of a latitude or longitude.
func isCoordinate(name string) bool {
	v, _ := telemetry.TextValue(name, "1S")
	return v.Float64() < 0 || hasWord(name, []string{"lat", "lon", "lng", "latitud", "longitud", "breitengrad", "längengrad"})
}

var hemispheres = map[string]byte{"n": 'N', "north": 'N', "s": 'S', "south": 'S', "e": 'E', "east": 'E', "w": 'W', "west": 'W'}

// coordinateOf returns the coordinate whose hemispheres a column holds, or "".
func (d *decider) coordinateOf(i int) string {
	c := &d.p.columns[i]
	all := func(letters string) bool {
		return c.all(func(cell string) bool { return strings.IndexByte(letters, hemispheres[strings.ToLower(cell)]) >= 0 })
	}
	latitude := all("NS")
	if !latitude && !all("EW") || hasWord(d.names[i], []string{"wind", "heading", "course"}) {
		return ""
	}
	named := isCoordinate(d.names[i]) || nameIs(d.names[i], []string{"ns", "ew"})
	for _, k := range []int{i - 1, i + 1, i - 2} {
		name := cellAt(d.names, k)
		if isCoordinate(name) && d.p.columns[k].numbers > 0 && (k == i-1 || named) && latitude == strings.Contains(strings.ToLower(name), "lat") {
			return name
		}
	}
	return ""
}

// hasHemispheres reports whether the cells of a column are like 33.45S.
func (d *decider) hasHemispheres(i int) bool {
	c := &d.p.columns[i]
	if c.united+c.texts == 0 {
		return false
	}
	named := isCoordinate(d.names[i]) || slices.Contains(c.units, "N") && slices.Contains(c.units, "S")
	return d.mostly(i, func(cell string) bool {
		number, letter := cutHemisphere([]byte(cell))
		n, ok := parseNumeral(number)
		return ok && n.unit == "" && letter != 0 && (named || strings.Contains(cell, "°"))
	})
}

// cutHemisphere splits "74.006° W" or "W74.006". The letter is 0 if there is none.
func cutHemisphere(cell []byte) (number []byte, letter byte) {
	const letters, padding = "NSEWnsew", " \u00a0°"
	switch last := len(cell) - 1; {
	case last < 1:
	case strings.IndexByte(letters, cell[last]) >= 0:
		return bytes.Trim(cell[:last], padding), cell[last] &^ 0x20
	case strings.IndexByte(letters, cell[0]) >= 0:
		return bytes.Trim(cell[1:], padding), cell[0] &^ 0x20
	}
	return cell, 0
}
