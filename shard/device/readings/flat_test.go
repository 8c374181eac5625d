package readings

import (
	"encoding/binary"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// flatWindow remembers the identities (time, sensor, value bits) of a device's
// latest messages. One entry per message, in a flat queue of words:
//
//	time | received<<countBits + n | n identity hashes
//
// Invariants: len(words)-head words are live; messages entries lie in them;
// messages > 0 implies latest >= max(time of live entries), brought down to it
// whenever the queue is moved; index, when there is one, holds place(time, hash)
// of every live hash; passed >= time of every message that has left the window, but for those that windowAhead
// leaves out, see passedBy.
type flatWindow struct {
	words    []uint64
	head     int32
	messages int32
	latest   int64
	passed   int64
	index    map[uint64]struct{}
}

// mayHold reports whether a message of time t may be in the window at all. A
// device whose clock moves forward never gets past it.
func (w *flatWindow) mayHold(t int64) bool { return w.messages > 0 && t <= w.latest }

// repeated marks in seen which of the hashes of a message at time t are in the
// window already, and reports whether any is.
func (w *flatWindow) repeated(t int64, hashes []uint64, seen []bool) bool {
	if w.messages > windowIndexFrom {
		return w.lookup(t, hashes, seen)
	}
	found := false
	for i := int(w.head); i < len(w.words); {
		n := int(w.words[i+1] & windowCountMask)
		if int64(w.words[i]) == t {
			for _, h := range w.words[i+2 : i+2+n] {
				for k, want := range hashes {
					if h == want {
						seen[k], found = true, true
					}
				}
			}
		}
		i += 2 + n
	}
	return found
}

func (w *flatWindow) lookup(t int64, hashes []uint64, seen []bool) bool {
	if w.index == nil {
		w.index = make(map[uint64]struct{}, len(w.words)-int(w.head))
		for i := int(w.head); i < len(w.words); {
			i += w.enter(i)
		}
	}
	found := false
	for k, h := range hashes {
		if _, ok := w.index[place(t, h)]; ok {
			seen[k], found = true, true
		}
	}
	return found
}

// enter adds the entry at word i to the index and returns its length.
func (w *flatWindow) enter(i int) int {
	n := int(w.words[i+1] & windowCountMask)
	for _, h := range w.words[i+2 : i+2+n] {
		w.index[place(int64(w.words[i]), h)] = struct{}{}
	}
	return 2 + n
}

// push adds a message that is kept as received at received, and lets those go that are old now. A view that
// shares the words keeps those that it sees: push appends behind them, or moves
// them to a place of their own.
func (w *flatWindow) push(t, received, now int64, hashes []uint64, shared bool) {
	if w.head > 0 && int(w.head)*2 >= len(w.words) {
		live := w.words[w.head:]
		if shared {
			w.words = append([]uint64(nil), live...)
		} else {
			w.words = w.words[:copy(w.words, live)]
		}
		w.head = 0
		if w.messages > 0 {
			w.latest = w.maxTime()
		}
	}
	at := len(w.words)
	if n := 2 + len(hashes); at >= 4096 && at+n > cap(w.words) {
		w.words = slices.Grow(w.words, max(at, n))
	}
	w.words = append(w.words, uint64(t), uint64(received)<<windowCountBits|uint64(len(hashes)))
	w.words = append(w.words, hashes...)
	if w.index != nil {
		w.enter(at)
	}
	if w.messages == 0 || t > w.latest {
		w.latest = t
	}
	w.messages++
	for w.over(now) {
		w.drop()
	}
	if w.index != nil && w.messages <= windowIndexFrom/2 {
		w.index = nil
	}
}

// over reports whether the oldest message may go.
func (w *flatWindow) over(received int64) bool {
	switch {
	case w.messages <= windowMessagesMin:
		return false
	case w.messages > windowMessagesMax, w.messages > windowMessages && len(w.words)-int(w.head) > windowWordsMax:
		return true
	}
	return received-w.oldestReceived() > windowAge
}

// passedBy reports whether an equal message may have left the window.
func (w *flatWindow) passedBy(t, received int64) bool {
	return t <= w.passed || t > received+windowAhead
}

func (w *flatWindow) oldestReceived() int64 {
	return int64(w.words[w.head+1] >> windowCountBits)
}

func (w *flatWindow) drop() {
	t := int64(w.words[w.head])
	n := int32(w.words[w.head+1] & windowCountMask)
	if t <= w.oldestReceived()+windowAhead {
		w.passed = max(w.passed, t)
	}
	if w.index != nil {
		for _, h := range w.words[w.head+2 : w.head+2+n] {
			delete(w.index, place(t, h))
		}
	}
	w.head += 2 + n
	w.messages--
}

func (w *flatWindow) maxTime() int64 {
	latest := int64(w.words[w.head])
	for i := int(w.head); i < len(w.words); i += 2 + int(w.words[i+1]&windowCountMask) {
		latest = max(latest, int64(w.words[i]))
	}
	return latest
}

func (w *flatWindow) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(w.messages))
	for i := int(w.head); i < len(w.words); {
		n := int(w.words[i+1] & windowCountMask)
		b = wire.AppendInt(b, int64(w.words[i]))
		b = wire.AppendUint(b, w.words[i+1])
		for _, h := range w.words[i+2 : i+2+n] {
			b = binary.LittleEndian.AppendUint64(b, h)
		}
		i += 2 + n
	}
	return b
}

// putBack takes the times of receipt back to now, and returns the latest of the
// others, 0 if there is none. The order of the entries, by which they are let go, stays.
func (w *flatWindow) putBack(now int64, shared bool) (seen int64) {
	if shared {
		w.words = append([]uint64(nil), w.words...)
	}
	w.passed = min(w.passed, now+windowAhead)
	for i := int(w.head); i < len(w.words); {
		n := w.words[i+1] & windowCountMask
		if received := int64(w.words[i+1] >> windowCountBits); received > now {
			w.words[i+1] = uint64(now)<<windowCountBits | n
		} else {
			seen = max(seen, received)
		}
		i += 2 + int(n)
	}
	return seen
}
