package parquet

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Each distinct text is an entry in the dictionary of sensors, which every query of a row group decodes. Row groups are
// therefore cut so that a sensor with many texts does not slow down the queries of other sensors.

const (
	// variedTextsMin texts take about as long to decode as one column of a page.
	variedTextsMin = 1024
	// isolatedMax sensors among the rows that are written at once get groups of their own. Each costs 3 KiB of footer and index.
	isolatedMax = 4
	// groupTexts ends a group, as groupDevices does. A merge holds the dictionary of one group of each input.
	groupTexts = 16 << 10
	// mergedNamesMax bounds the names that a merge gathers before it writes row groups.
	mergedNamesMax = 4 * groupTexts
)

// textRun is the rows [lo, hi) of the texts of one sensor of one device.
type textRun struct{ lo, hi, texts int }

// textsOf marks the texts in a dictionary. It returns nil if they are too few to matter.
func textsOf(names []string) []bool {
	if len(names) < variedTextsMin {
		return nil
	}
	isText, count := make([]bool, len(names)), 0
	for i, name := range names {
		if isText[i] = telemetry.ParseKey(name).IsText; isText[i] {
			count++
		}
	}
	if count < variedTextsMin {
		return nil
	}
	return isText
}

// variedRuns returns the runs with the most texts, in the order of the rows.
func variedRuns(names []string, isText []bool, rows []telemetry.Row) (runs []textRun) {
	for lo := 0; lo < len(rows); {
		run := textRun{lo: lo, hi: lo + 1, texts: 1}
		if first := &rows[lo]; isText[first.Sensor] {
			name := names[first.Sensor]
			prefix := name[:len(name)-len(telemetry.ParseKey(name).Text)]
			for ; run.hi < len(rows) && rows[run.hi].Device == first.Device; run.hi++ {
				if sensor := rows[run.hi].Sensor; sensor != rows[run.hi-1].Sensor {
					if !strings.HasPrefix(names[sensor], prefix) {
						break
					}
					run.texts++
				}
			}
		}
		if run.texts >= variedTextsMin {
			runs = append(runs, run)
		}
		lo = run.hi
	}
	slices.SortStableFunc(runs, func(a, b textRun) int { return cmp.Compare(b.texts, a.texts) })
	runs = runs[:min(len(runs), isolatedMax)]
	slices.SortFunc(runs, func(a, b textRun) int { return cmp.Compare(a.lo, b.lo) })
	return runs
}

// textGroupEnds divides rows into row groups, and returns the end of each.
func textGroupEnds(names []string, isText []bool, rows []telemetry.Row) (ends []int) {
	isolated := variedRuns(names, isText, rows)
	countedIn := make([]int32, len(names)) // number of the group plus one
	begin, texts := 0, 0
	endAt := func(end int) {
		if end > begin {
			ends = append(ends, end)
		}
		begin, texts = end, 0
	}
	for i := range rows {
		if len(isolated) > 0 && i == isolated[0].hi {
			endAt(i)
			isolated = isolated[1:]
		}
		if len(isolated) > 0 && i == isolated[0].lo || texts >= groupTexts && rows[i].Sensor != rows[i-1].Sensor {
			endAt(i)
		}
		if sensor, group := rows[i].Sensor, int32(len(ends)+1); isText[sensor] && countedIn[sensor] != group {
			countedIn[sensor] = group
			texts++
		}
	}
	endAt(len(rows))
	return ends
}

// usedNames returns the entries of a dictionary that some rows use, and the position of each entry among them.
func usedNames(names []string, rows []telemetry.Row) (used []string, positions []int32) {
	positions = make([]int32, len(names))
	for i := range rows {
		positions[rows[i].Sensor] = 1
	}
	for i, name := range names {
		if positions[i] == 1 {
			positions[i] = int32(len(used))
			used = append(used, name)
		}
	}
	return used, positions
}

// onlyGoodTexts reports whether all rows of a page are good texts. They sort after the other keys of their sensor.
func (p *pageBounds) onlyGoodTexts() bool {
	least := telemetry.ParseKey(p.minSensor)
	return least.Quality() == telemetry.QualityText && least.Sensor == telemetry.SensorOf(p.maxSensor)
}
