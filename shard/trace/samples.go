package trace

import (
	"cmp"
	"container/list"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/telemetry"
)

// Oddity is a kind of accepted message that is unlikely to do what its sender meant.
type Oddity uint8

// The oddities. Each has its own sample.
const (
	UnreadTopic Oddity = iota // nothing stores or reads it
	WrongClock
	MergedSeries
	LostValue  // see telemetry.Message.Loss
	IgnoredKey // see telemetry.Message.Ignored
	oddities
)

const (
	// segmentMax bounds each of the two segments of a sample. With full payloads, both take 9 MiB.
	segmentMax      = 1024
	ofSenderMax     = 16
	payloadBytesMax = 4 << 10

	// SamplesFull is the number of samples of one oddity from which some may have been displaced.
	SamplesFull = segmentMax - ofSenderMax

	// ClockAheadMax is the lead from which a reading no longer becomes the latest value.
	ClockAheadMax = 10 * time.Minute
	// ClockBehindMax is below an hour, to catch a wrong time zone.
	ClockBehindMax = 50 * time.Minute

	// A fleet of wrong clocks or lost values updates its sample at most clockSlots times in clockInterval.
	clockSlots    = 4096
	clockInterval = 10 * time.Second
)

// Sample stands for the odd messages of one sender on one topic.
type Sample struct {
	Sender string // a device, or else a client ID
	Client string
	Topic  string
	Count  uint64
	Last   int64 // microseconds

	Payload []byte        // UnreadTopic: the latest one, or nil if it or the topic was too long
	Skew    time.Duration // WrongClock: positive if it is ahead, 0 if it is not set
	Text    string        // MergedSeries, LostValue, IgnoredKey
}

// Concerns reports whether an ID is that of the sender, or a level of the topic.
func (s *Sample) Concerns(id string) bool {
	return s.Sender == id || s.Client == id || strings.Contains("/"+s.Topic+"/", "/"+telemetry.ForeignName(id)+"/")
}

// sample is a segmented LRU list of senders. One that invents topics displaces only its own. One that also invents
// client IDs displaces only senders that have not repeated a topic.
type sample struct {
	mu             sync.Mutex // a leaf
	senders        map[string]*list.Element
	fresh, regular segment
}

type segment struct {
	senders list.List // of *sampledSender, the latest first
	samples int
}

type sampledSender struct {
	name    string
	segment *segment
	samples []Sample // the latest last
}

// add copies what it keeps.
func (x *sample) add(s Sample) {
	x.mu.Lock()
	defer x.mu.Unlock()
	from := x.remove(clip(s.Sender))
	if from == nil {
		from = &sampledSender{name: own(s.Sender), segment: &x.fresh}
	}
	if from.add(s) {
		from.segment = &x.regular
	}
	if x.senders == nil {
		x.senders = map[string]*list.Element{}
	}
	in := from.segment
	x.senders[from.name] = in.senders.PushFront(from)
	in.samples += len(from.samples)
	for in.samples > segmentMax {
		x.remove(in.senders.Back().Value.(*sampledSender).name)
	}
}

func (x *sample) remove(name string) *sampledSender {
	e := x.senders[name]
	if e == nil {
		return nil
	}
	s := e.Value.(*sampledSender)
	s.segment.senders.Remove(e)
	s.segment.samples -= len(s.samples)
	delete(x.senders, name)
	return s
}

// add reports whether the sender has used the topic before.
func (d *sampledSender) add(s Sample) (repeated bool) {
	var old Sample
	if i := slices.IndexFunc(d.samples, func(o Sample) bool { return o.Topic == clip(s.Topic) }); i >= 0 {
		old = d.samples[i]
		d.samples = slices.Delete(d.samples, i, i+1)
	} else if len(d.samples) == ofSenderMax {
		once := max(0, slices.IndexFunc(d.samples, func(o Sample) bool { return o.Count == 1 }))
		d.samples = slices.Delete(d.samples, once, once+1)
	}
	s.Sender = d.name
	s.Client = own(s.Client)
	s.Topic = own(s.Topic)
	s.Count = old.Count + 1
	s.Last = now()
	if s.Payload != nil {
		s.Payload = append(old.Payload[:0], s.Payload...)
	}
	d.samples = append(d.samples, s)
	return old.Count > 0
}

// Unread samples a publish that is not telemetry and has no subscriber. device is the authenticated sender, if any.
func (r *Recorder) Unread(device string, p *telemetry.Publish) {
	if !r.remembers() {
		return
	}
	s := Sample{Sender: cmp.Or(device, p.Client, p.Topic), Client: p.Client, Topic: p.Topic}
	if len(p.Payload) <= payloadBytesMax && len(p.Topic) <= textBytesMax {
		s.Payload = p.Payload
	}
	r.samples[UnreadTopic].add(s)
}

// Merged samples a payload that gives one series the values of several sources.
func (r *Recorder) Merged(device, topic, description string) {
	if r.remembers() {
		r.samples[MergedSeries].add(Sample{Sender: device, Topic: topic, Text: own(description)})
	}
}

// CheckClock samples a live message whose timestamp is far from the time of receipt.
func (r *Recorder) CheckClock(m *telemetry.Message) {
	if skew := time.Duration(m.Time-m.Received) * time.Microsecond; skew > ClockAheadMax || skew < -ClockBehindMax || m.ClockUnset {
		r.noteClock(m, skew)
	}
}

func (r *Recorder) noteClock(m *telemetry.Message, skew time.Duration) {
	if !r.remembers() || m.Reason != "" || m.Backfill != telemetry.Live || m.Derived || m.Relayed && skew < 0 {
		return
	}
	if !r.clocks.admit(m) {
		return
	}
	if m.ClockUnset {
		skew = 0
	}
	r.samples[WrongClock].add(Sample{Sender: m.Device, Skew: skew})
}

// throttle has the time of the latest sample for each hash of a device.
type throttle [clockSlots]atomic.Int64

func (t *throttle) admit(m *telemetry.Message) bool {
	slot := &t[xxhash.Sum64String(m.Device)%clockSlots]
	if elapsed := m.Received - slot.Load(); elapsed >= 0 && elapsed < clockInterval.Microseconds() {
		return false
	}
	slot.Store(m.Received)
	return true
}

// CheckLoss samples a message that is not stored in full. Lost values raise an alarm, so they are sampled even if tracing is off.
func (r *Recorder) CheckLoss(m *telemetry.Message) {
	switch {
	case r == nil:
	case m.Loss != "":
		if r.losses.admit(m) {
			r.samples[LostValue].add(Sample{Sender: m.Device, Text: own(m.Loss)})
		}
	case m.Ignored != "" && r.remembers() && r.ignoredKeys.admit(m):
		r.samples[IgnoredKey].add(Sample{Sender: m.Device, Text: own(m.Ignored)})
	}
}

// Samples returns copies of the samples that pass a test, which must not block.
func (r *Recorder) Samples(kind Oddity, test func(*Sample) bool) (out []Sample) {
	if r == nil {
		return nil
	}
	x := &r.samples[kind]
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range x.senders {
		all := e.Value.(*sampledSender).samples
		for i := range all {
			if test(&all[i]) {
				out = append(out, all[i])
				out[len(out)-1].Payload = slices.Clone(all[i].Payload)
			}
		}
	}
	return out
}
