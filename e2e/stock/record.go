package stock

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The records that clients.py writes.
const (
	sentFile     = "sent.txt"
	receivedFile = "received.txt"
	finishedFile = "finished.txt" // empty
)

// record has the values of each series, "DEVICE/SENSOR", in order.
type record map[string][]float64

func readRecord(path string) (record, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := record{}
	for line := range strings.Lines(string(text)) {
		line, complete := strings.CutSuffix(line, "\n")
		if !complete {
			break
		}
		series, payload, _ := strings.Cut(strings.TrimPrefix(line, "stock/"), " ")
		value, err := strconv.ParseFloat(payload, 64)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		r[series] = append(r[series], value)
	}
	return r, nil
}

func (r record) count() (n int) {
	for _, values := range r {
		n += len(values)
	}
	return n
}

// beyond counts the readings that another record lacks, in any order.
func (r record) beyond(other record) (n int) {
	for series, values := range r {
		available := map[float64]int{}
		for _, value := range other[series] {
			available[value]++
		}
		for _, value := range values {
			available[value]--
			if available[value] < 0 {
				n++
			}
		}
	}
	return n
}

// exactlyOnce fails unless each series has the sent values in their order, and no others.
func exactlyOnce(sent, got record) error {
	all := maps.Clone(sent)
	maps.Copy(all, got)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		a, b := sent[series], got[series]
		if slices.Equal(a, b) {
			continue
		}
		i := 0
		for i < min(len(a), len(b)) && a[i] == b[i] {
			i++
		}
		return fmt.Errorf("%d of %d readings are missing and %d are surplus; after %d readings, %s has %v, want %v",
			sent.beyond(got), sent.count(), got.beyond(sent), i, series, b[i:min(i+4, len(b))], a[i:min(i+4, len(a))])
	}
	return nil
}

// atLeastOnce fails unless each series has the sent values in their order. As in QoS 1, earlier values may repeat between them.
func atLeastOnce(sent, got record) error {
	firsts := record{}
	for series, values := range got {
		due := sent[series]
		seen := map[float64]bool{}
		for _, value := range values {
			if len(due) > 0 && value == due[0] {
				due = due[1:]
			} else if seen[value] {
				continue
			}
			seen[value] = true
			firsts[series] = append(firsts[series], value)
		}
		if !slices.Equal(firsts[series], sent[series]) {
			return fmt.Errorf("at least %d of %d messages are missing; %s has the first %d of %d in order, and %d in all",
				sent.beyond(got), sent.count(), series, len(sent[series])-len(due), len(sent[series]), len(values))
		}
	}
	return exactlyOnce(sent, firsts)
}
