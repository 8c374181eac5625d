package tap

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// A watch copies 100 small messages or 256 KiB a second, which is more than a person reads, and two seconds' worth at once.
	messageCost = 10 * time.Millisecond
	byteCost    = time.Second / (256 << 10)
	burst       = 2 * time.Second
	// keptBytesMax holds a burst and two further seconds, which is the interval of the console.
	keptBytesMax = 1 << 20
)

// Position is the place of a reader in the watch of one node.
type Position struct {
	Watch     uint32 // identifies the watch; never 0
	Copied    uint64
	Unsampled uint64
}

// Batch is a part of a watch.
type Batch struct {
	Messages []*Message // the oldest first
	Next     Position
	Since    int64 // start of the watch, in microseconds
	// Skipped counts the matching publishes after the position that are not in Messages. Without a position, it counts only
	// those that exceeded the rate.
	Skipped uint64
	// Interrupted means that the position belongs to a watch that has ended, so an unknown number of publishes is missing.
	Interrupted bool
}

type watch struct {
	filter      string
	id          uint32
	since       int64
	unaddressed bool   // the filter covers the topics on which subscribers get telemetry that has none
	device      string // the only device of those topics; "" for all

	lastRead  atomic.Int64 // since the start of the Tap
	paidUntil atomic.Int64 // the time until which the copied messages have used up the rate
	unsampled atomic.Uint64

	mu     sync.Mutex // a leaf
	kept   []*Message
	bytes  int
	copied uint64
}

// deviceOf reports whether a filter covers devices/ID/telemetry, and the ID if there is only one.
func deviceOf(filter string, matches func(filter, topic string) bool) (device string, ok bool) {
	if levels := strings.Split(filter, "/"); len(levels) > 1 && levels[1] != "+" && levels[1] != "#" {
		device = levels[1]
	}
	return device, matches(filter, "devices/"+device+"/telemetry")
}

func (w *watch) unread(now time.Duration) time.Duration {
	return now - time.Duration(w.lastRead.Load())
}

// covers does not parse telemetry without a topic. It may therefore accept a payload that has the device's ID as another string.
func (w *watch) covers(p *telemetry.Publish, matches func(filter, topic string) bool) bool {
	switch {
	case p.Topic != "":
		return matches(w.filter, p.Topic)
	case !w.unaddressed || w.device == "":
		return w.unaddressed
	case p.Device != "":
		return p.Device == w.device
	}
	for i := range p.Decoded {
		if p.Decoded[i].Device == w.device {
			return true
		}
	}
	return bytes.Contains(p.Payload, []byte(`"`+w.device+`"`))
}

// admit takes one message from the rate. Its bytes are charged afterwards.
func (w *watch) admit(now time.Duration) bool {
	for {
		paid := w.paidUntil.Load()
		if paid > int64(now) {
			return false
		}
		if w.paidUntil.CompareAndSwap(paid, max(paid, int64(now-burst))+int64(messageCost)) {
			return true
		}
	}
}

func (w *watch) add(m *Message) {
	w.paidUntil.Add(max(0, int64(m.size())*int64(byteCost)-int64(messageCost)))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.kept = append(w.kept, m)
	w.bytes += m.size()
	w.copied++
	for w.bytes > keptBytesMax {
		w.bytes -= w.kept[0].size()
		w.kept[0] = nil
		w.kept = w.kept[1:]
	}
}

func (w *watch) read(after Position, limit int) Batch {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := Batch{Since: w.since, Next: Position{Watch: w.id, Copied: w.copied, Unsampled: w.unsampled.Load()}}
	resumed := after.Watch != 0
	if after.Watch != w.id || after.Copied > b.Next.Copied || after.Unsampled > b.Next.Unsampled {
		b.Interrupted = resumed
		after = Position{}
	}
	fresh := w.copied - after.Copied
	n := min(fresh, uint64(len(w.kept)), uint64(max(limit, 0)))
	b.Messages = slices.Clone(w.kept[len(w.kept)-int(n):])
	b.Skipped = b.Next.Unsampled - after.Unsampled
	if resumed {
		b.Skipped += fresh - n
	}
	return b
}
