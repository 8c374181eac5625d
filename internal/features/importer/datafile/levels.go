package datafile

import (
	"cmp"
	"slices"
	"strings"
)

// headerLevelsMax bounds the lines on each side of a header that may continue its names.
const headerLevelsMax = 3

// addLevels tells columns of the same name apart by the neighbouring lines of the header, as in "wind [80]". The header is
// rows[at], and the data begins at rows[first].
func (h *heading) addLevels(rows []sampled, at, first int) {
	if first >= len(rows) || hasOwnTimes(rows[first].cells) {
		return
	}
	levels := slices.Clone(rows[max(0, at-headerLevelsMax):at])
	slices.Reverse(levels)
	below := rows[at+1 : min(first, at+1+headerLevelsMax)]
	for _, level := range slices.Concat(below, levels) {
		if len(level.cells) != len(h.names) {
			continue
		}
		names, label := slices.Clone(h.names), ""
		for i, name := range h.names {
			label = cmp.Or(strings.TrimSpace(level.cells[i]), label) // a merged cell has its text in the first column
			if label != "" && repeatsMeasurement(h.names, i) {
				names[i] = strings.TrimSpace(name) + " [" + label + "]"
			}
		}
		if countDistinct(names) > countDistinct(h.names) {
			h.names = names
			h.data = max(h.data, level.line+1)
		}
	}
}

// hasOwnTimes reports whether a row has a time after a value. Such files repeat the names of their columns.
func hasOwnTimes(cells []string) bool {
	seenTime, seenValue := false, false
	for _, cell := range cells {
		isTime := lookOf(cell) == lookTime || epochLike(cell)
		if isTime && seenValue {
			return true
		}
		seenValue = seenTime && !isTime
		seenTime = seenTime || isTime
	}
	return false
}

func repeatsMeasurement(names []string, i int) bool {
	repeated := slices.Index(names, names[i]) < i || slices.Contains(names[i+1:], names[i])
	return repeated && names[i] != "" && !hasWord(names[i], slices.Concat(timeWords, qualityWords, unitNames))
}

func countDistinct(names []string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(names))))
}

// numbersRowsUnderLabel reports whether the first column counts the rows below a header of several lines, where its cells
// label those lines instead of naming the column.
func (d *decider) numbersRowsUnderLabel() bool {
	c := &d.p.columns[0]
	if d.f.Data <= 2 || len(d.times) == 0 || !c.rising || c.seen < 3 {
		return false
	}
	return c.least <= 1 && d.header[d.times[0].columns[0]] == "" || nameIs(d.names[0], headerLabels)
}

var headerLabels = strings.Fields("property description units unit channel name type quantity parameter serial sn")
