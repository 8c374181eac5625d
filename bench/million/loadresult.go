package million

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/bench/fleetfile"
)

// LoadResult is the result of one generator, or of several after MergeLoad.
type LoadResult struct {
	Fleet      *fleetfile.Fleet `json:"fleet"`
	Generators int              `json:"generators"`
	Indexes    []int            `json:"indexes"`
	Duration   time.Duration    `json:"duration_ns"`
	LateMax    time.Duration    `json:"late_max_ns"`
	Began      time.Time        `json:"began"`
	Ended      time.Time        `json:"ended"`
	Skew       time.Duration    `json:"start_skew_ns"` // between the first and the last generator

	Groups    []GroupResult         `json:"groups"`
	Delivered int64                 `json:"delivered_to_subscribers"`
	Rows      *RowCounts            `json:"readings,omitempty"` // nil without the API
	Nodes     map[string]*NodeUsage `json:"nodes,omitempty"`
	Series    []LoadSecond          `json:"seconds"`
	Errors    []string              `json:"errors,omitempty"`
}

// GroupResult counts the messages of a group.
type GroupResult struct {
	Devices        int   `json:"devices"`
	Acknowledged   int64 `json:"acknowledged"`
	Unacknowledged int64 `json:"unacknowledged"`
	Resent         int64 `json:"sent_again"`
	Failures       int64 `json:"failed_attempts"`
	Latency
	Histogram map[int64]int64 `json:"latency_histogram_us"` // messages by the upper bound of their bucket
}

// LoadSecond is one second of a load test.
type LoadSecond struct {
	Time         int64   `json:"unix_time"`
	Messages     int64   `json:"messages"`
	WakeUps      int64   `json:"wake_ups"`
	Failures     int64   `json:"failed_attempts"`
	ConnectedP99 float64 `json:"connected_p99_ms"` // the highest of any group and generator
}

// outcome may be called once the group's clients have ended.
func (g *group) outcome() GroupResult {
	r := GroupResult{
		Devices:   g.firstDevice(g.clients) - g.firstDevice(0),
		Resent:    g.resent.Load(),
		Failures:  g.failures.Load() + g.disconnects.Load(),
		Histogram: map[int64]int64{},
	}
	r.Acknowledged, r.Unacknowledged = g.backlog(g.test.cfg.Duration)
	for _, bar := range g.latency.phase.Distribution() {
		if bar.Count > 0 {
			r.Histogram[bar.To] = bar.Count
		}
	}
	r.Latency = g.latency.take(g.latency.phase)
	return r
}

func (r *GroupResult) add(other *GroupResult) {
	r.Devices += other.Devices
	r.Acknowledged += other.Acknowledged
	r.Unacknowledged += other.Unacknowledged
	r.Resent += other.Resent
	r.Failures += other.Failures
	sum := map[int64]int64{}
	all := latency{second: newHistogram(), phase: newHistogram()}
	for _, histogram := range []map[int64]int64{r.Histogram, other.Histogram} {
		for micros, n := range histogram {
			sum[micros] += n
			all.record(time.Duration(micros)*time.Microsecond, n)
		}
	}
	r.Histogram = sum
	r.Latency = all.take(all.phase)
}

// MergeLoad combines the JSON results of all generators. It skips other lines, so the files may be logs.
func MergeLoad(files []string) (*LoadResult, error) {
	var parts []*LoadResult
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read result: %w", err)
		}
		found, err := parseResults(text)
		if err != nil {
			return nil, fmt.Errorf("read result in %s: %w", file, err)
		}
		parts = append(parts, found...)
	}
	return mergeResults(parts)
}

func parseResults(text []byte) (parts []*LoadResult, err error) {
	offset := 0
	for line := range bytes.Lines(text) {
		if line[0] == '{' {
			r := &LoadResult{}
			if err := json.NewDecoder(bytes.NewReader(text[offset:])).Decode(r); err != nil {
				return nil, err
			}
			if r.Fleet == nil || len(r.Groups) != len(r.Fleet.Groups) {
				return nil, errNoResult
			}
			parts = append(parts, r)
		}
		offset += len(line)
	}
	if len(parts) == 0 {
		return nil, errNoResult
	}
	return parts, nil
}

var errNoResult = errors.New("expected the output of sluice bench load run --json")

func mergeResults(parts []*LoadResult) (*LoadResult, error) {
	if len(parts) == 0 {
		return nil, errNoResult
	}
	slices.SortFunc(parts, func(a, b *LoadResult) int { return a.Began.Compare(b.Began) })
	sum := parts[0]
	for _, part := range parts[1:] {
		sameFlags := part.Generators == sum.Generators && part.Duration == sum.Duration && part.LateMax == sum.LateMax
		if !sameFlags || (part.Rows == nil) != (sum.Rows == nil) || !reflect.DeepEqual(part.Fleet, sum.Fleet) {
			return nil, fmt.Errorf("generators %v and %v used different fleet files or flags", sum.Indexes, part.Indexes)
		}
		sum.add(part)
	}
	slices.Sort(sum.Indexes)
	if len(sum.Indexes) != sum.Generators || len(slices.Compact(slices.Clone(sum.Indexes))) != sum.Generators {
		return nil, fmt.Errorf("found the results of generators %v: pass each of 0 to %d once", sum.Indexes, sum.Generators-1)
	}
	return sum, nil
}

// add includes a generator that began no earlier than r.
func (r *LoadResult) add(part *LoadResult) {
	r.Indexes = append(r.Indexes, part.Indexes...)
	r.Errors = append(r.Errors, part.Errors...)
	r.Skew = part.Began.Sub(r.Began)
	r.Delivered += part.Delivered
	if part.Ended.After(r.Ended) {
		r.Ended = part.Ended
	}
	if part.Rows != nil {
		r.Rows.add(*part.Rows)
	}
	if part.Nodes != nil {
		r.Nodes = part.Nodes
	}
	for i := range r.Groups {
		r.Groups[i].add(&part.Groups[i])
	}
	for _, s := range part.Series {
		i, found := slices.BinarySearchFunc(r.Series, s.Time, func(s LoadSecond, t int64) int { return cmp.Compare(s.Time, t) })
		if !found {
			r.Series = slices.Insert(r.Series, i, s)
			continue
		}
		into := &r.Series[i]
		into.Messages += s.Messages
		into.WakeUps += s.WakeUps
		into.Failures += s.Failures
		into.ConnectedP99 = max(into.ConnectedP99, s.ConnectedP99)
	}
}
