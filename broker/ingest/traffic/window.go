package traffic

import (
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Seconds is how far rates look back: as long as the usual device takes from one message to the next.
const Seconds = 10

// Latencies are counted in units of 16 us, in four buckets to each doubling, up to two minutes.
const (
	unit    = 16 * time.Microsecond
	buckets = 88
)

func bucketOf(d time.Duration) int {
	n := uint64(max(0, d) / unit)
	shift := max(0, bits.Len64(n)-3)
	return min(4*shift+int(n>>shift), buckets-1)
}

// startOf is the least latency of a bucket.
func startOf(bucket int) time.Duration {
	shift := max(0, bucket/4-1)
	return time.Duration(bucket-4*shift) << shift * unit
}

// Counts are messages that have their outcome.
type Counts struct {
	outcomes  [telemetry.Refused + 1]uint32
	latencies [buckets]uint32
	longest   time.Duration
}

// Count counts a message. Only one that was acknowledged has a latency.
func (c *Counts) Count(o telemetry.Outcome, took time.Duration) {
	if int(o) >= len(c.outcomes) { // of a later release
		o = telemetry.Unknown
	}
	c.outcomes[o]++
	if o != telemetry.Unknown && o != telemetry.Refused {
		c.latencies[bucketOf(took)]++
		c.longest = max(c.longest, took)
	}
}

// Window has the counts of the present second and of the Seconds before it. The zero value is ready, and small.
type Window struct{ ring *[Seconds + 1]slot }

type slot struct {
	second int64
	Counts
}

// Add adds what has happened now.
func (w *Window) Add(now time.Duration, c *Counts) {
	if w.ring == nil {
		w.ring = new([Seconds + 1]slot)
	}
	second := int64(now / time.Second)
	s := &w.ring[second%int64(len(w.ring))]
	if s.second < second {
		*s = slot{second: second}
	}
	for i, n := range c.outcomes {
		s.outcomes[i] += n
	}
	for i, n := range &c.latencies {
		s.latencies[i] += n
	}
	s.longest = max(s.longest, c.longest)
}

// Rates are those of the last whole seconds.
func (w *Window) Rates(now time.Duration) (r Rates) {
	if w.ring == nil {
		return r
	}
	second := int64(now / time.Second)
	seconds := min(second, Seconds)
	for i := range w.ring {
		s := &w.ring[i]
		if s.second >= second || s.second < second-seconds {
			continue
		}
		for o, n := range s.outcomes {
			r.Outcomes[o] += float64(n) / float64(seconds)
		}
		for bucket, n := range &s.latencies {
			r.observe(bucket, uint64(n))
		}
		r.Longest = max(r.Longest, s.longest)
	}
	return r
}

// Rates are the traffic of a shard, of a node or of the cluster.
type Rates struct {
	Outcomes  [telemetry.Refused + 1]float64 `json:"outcomes"`            // messages a second
	Latencies map[int]uint64                 `json:"latencies,omitempty"` // messages by bucket
	Longest   time.Duration                  `json:"longest,omitempty"`
	Waiting   int                            `json:"waiting,omitempty"` // messages without an outcome
}

func (r *Rates) observe(bucket int, n uint64) {
	if n == 0 {
		return
	}
	if r.Latencies == nil {
		r.Latencies = map[int]uint64{}
	}
	r.Latencies[bucket] += n
}

// Add adds the traffic of another shard or node.
func (r *Rates) Add(other *Rates) {
	for o, n := range other.Outcomes {
		r.Outcomes[o] += n
	}
	for bucket, n := range other.Latencies {
		r.observe(bucket, n)
	}
	r.Longest, r.Waiting = max(r.Longest, other.Longest), r.Waiting+other.Waiting
}

// Quantile is the latency within which a share of the messages were acknowledged, 0 without any. It is interpolated in a
// bucket, which is at most a quarter as wide as its latencies are long.
func (r *Rates) Quantile(share float64) time.Duration {
	var all uint64
	for _, n := range r.Latencies {
		all += n
	}
	rank := share * float64(all)
	for _, bucket := range slices.Sorted(maps.Keys(r.Latencies)) {
		n := float64(r.Latencies[bucket])
		if rank <= n {
			from, to := startOf(bucket), min(startOf(bucket+1), r.Longest)
			return from + time.Duration(rank/n*float64(to-from))
		}
		rank -= n
	}
	return r.Longest
}

// Node is what one node has measured. It travels as JSON, see FORMAT.md.
type Node struct {
	Shards  map[telemetry.ShardID]Rates `json:"shards,omitempty"` // those with traffic
	Devices []Device                    `json:"devices,omitempty"`
}
