package traffic

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"time"
)

const (
	ways = 8 // counters of a set, with their tags one cache line
	// setsOfNode makes 4,096 counters for all shards: 500 KB for both generations, and a fleet of a thousand is counted exactly.
	setsOfNode = 512
	setsMin    = 4 // of a shard
	generation = Seconds * time.Second / 2
)

var seed = maphash.MakeSeed()

// Sketch finds the devices of a shard that send most, in memory that does not depend on their number. It is the summary
// of Misra and Gries ("Finding repeated elements", 1982) for each of many small sets, except that a device without a
// counter takes from the smallest one only. So a device that stands out of its set is counted exactly, and none too high.
type Sketch struct {
	size       int
	generation int64
	now, last  []set
}

type set struct {
	tags   [ways]uint32
	counts [ways]uint32 // 0: the counter is free
	ids    [ways][]byte // copies: an id may be part of a large packet
}

// NewSketch makes the sketch for one of so many shards. It takes its memory with the first message.
func NewSketch(shards uint32) *Sketch {
	return &Sketch{size: max(setsMin, setsOfNode/int(max(1, shards)))}
}

func (s *Sketch) advance(now time.Duration) {
	g := int64(now / generation)
	if g <= s.generation {
		return
	}
	s.now, s.last = s.last, s.now
	if reset(s.now); g > s.generation+1 {
		reset(s.last)
	}
	s.generation = g
}

// reset frees all counters, and keeps the room of their ids.
func reset(sets []set) {
	for i := range sets {
		clear(sets[i].counts[:])
	}
}

// Count counts a message.
func (s *Sketch) Count(now time.Duration, id string) {
	if s.now == nil {
		s.now, s.last = make([]set, s.size), make([]set, s.size)
	}
	s.advance(now)
	hash := maphash.String(seed, id)
	set, tag := &s.now[(hash>>32)*uint64(s.size)>>32], uint32(hash)
	least := int(tag % ways) // among equals not always the same, or no newcomer would stay until its second message
	for i := range ways {
		if set.tags[i] == tag && string(set.ids[i]) == id {
			set.counts[i]++
			return
		}
		if set.counts[i] < set.counts[least] {
			least = i
		}
	}
	if set.counts[least] > 1 {
		set.counts[least]--
		return
	}
	set.tags[least], set.counts[least], set.ids[least] = tag, 1, append(set.ids[least][:0], id...)
}

// Device is one that sends much.
type Device struct {
	ID   string  `json:"id"`
	Rate float64 `json:"rate"` // messages a second
}

// AppendDevices appends the devices that have a counter, with their rates of the last Seconds, or of half as many.
func (s *Sketch) AppendDevices(out []Device, now time.Duration) []Device {
	s.advance(now)
	seconds := max(time.Second, min(now, generation+now%generation)).Seconds()
	for n := range s.now {
		first := len(out)
		for _, set := range [...]*set{&s.now[n], &s.last[n]} {
			for i, count := range set.counts {
				if count == 0 {
					continue
				}
				rate := float64(count) / seconds
				if k := slices.IndexFunc(out[first:], func(d Device) bool { return d.ID == string(set.ids[i]) }); k >= 0 {
					out[first+k].Rate += rate
				} else {
					out = append(out, Device{string(set.ids[i]), rate})
				}
			}
		}
	}
	return out
}

// Hottest sorts devices by their rates and returns the first n.
func Hottest(devices []Device, n int) []Device {
	slices.SortFunc(devices, func(a, b Device) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), strings.Compare(a.ID, b.ID)) })
	return devices[:max(0, min(n, len(devices)))]
}
