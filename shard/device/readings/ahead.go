package readings

import (
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// In a large fleet nothing of a device is in a cache when its next message comes. A
// message of four readings needs some forty cache lines, and every pointer among them
// that is followed is another wait for memory, longer than all the work on the message.
// Therefore the lines of later devices of the block are asked for while the present one is
// worked on, in steps, as far ahead as there are pointers to follow (group prefetching:
// Chen, Ailamaki, Gibbons and Mowry, "Improving hash join performance through
// prefetching", 2004).
type ahead struct {
	hashes []uint32  // of the block's devices
	steps  [3]uint32 // devices that each step has asked for
}

// How many devices before its own message each step is done.
const (
	aheadSlot   = 12 // in the index
	aheadDevice = 8
	aheadRest   = 4

	aheadWindow  = 1024 // bytes
	aheadHeader  = 48   // bytes of a typical frame's header
	aheadMessage = 12   // and of a message in it
	aheadSeries  = 8    // of a device; the hardware sees the pattern of more
)

// begin takes up the devices of a block.
func (a *ahead) begin(b *block.Block, g *device.Registry) {
	a.hashes, a.steps = a.hashes[:0], [3]uint32{}
	for _, id := range b.Devices {
		a.hashes = append(a.hashes, g.Hash(id))
	}
}

// to asks for what follows when a message of the block's device dev is next.
func (a *ahead) to(dev uint32, s *State) {
	n := uint32(len(a.hashes))
	for ; a.steps[0] < min(dev+aheadSlot, n); a.steps[0]++ {
		s.devices.PrefetchSlot(a.hashes[a.steps[0]])
	}
	for ; a.steps[1] < min(dev+aheadDevice, n); a.steps[1]++ {
		if d := s.devices.Probably(a.hashes[a.steps[1]]); d != device.None {
			device.Prefetch(s.devices.Devices.Peek(d))
			device.Prefetch(s.windows.Peek(d))
			s.attributes.Prefetch(d)
			s.prefetchObserver(d, 0)
		}
	}
	for ; a.steps[2] < min(dev+aheadRest, n); a.steps[2]++ {
		if d := s.devices.Probably(a.hashes[a.steps[2]]); d != device.None {
			s.prefetch(d)
		}
	}
}

// prefetch asks for what a device points to.
func (s *State) prefetch(dev uint32) {
	s.anomalies.Prefetch(dev)
	s.prefetchObserver(dev, 1)
	s.windows.Peek(dev).prefetch()
	s.attributes.PrefetchList(dev)
	first, sensors := s.devices.Prefetch(dev)
	if first == device.None {
		return
	}
	sensors = min(sensors, aheadSeries) // the series behind the first are mostly the device's own
	s.devices.Series.Prefetch(first, sensors)
	s.anomalies.PrefetchSeries(first, sensors)
}

// prefetch asks for the bytes that the next message reads or writes.
func (p *packed) prefetch() {
	if p.messages == 0 {
		return
	}
	if cap(p.bytes)-len(p.bytes) < aheadMessage { // all of them are about to move
		p.prefetchAll()
		return
	}
	prefetch.Lines(unsafe.Pointer(&p.bytes[p.newest]), aheadHeader)
	prefetch.Lines(unsafe.Pointer(&p.bytes[len(p.bytes)-1]), aheadMessage)
	if p.messages >= windowMessagesMin {
		prefetch.Lines(unsafe.Pointer(&p.bytes[p.frame]), aheadHeader)
		prefetch.Lines(unsafe.Pointer(&p.bytes[p.oldest]), aheadMessage)
	}
}

func (p *packed) prefetchAll() {
	prefetch.Lines(unsafe.Pointer(unsafe.SliceData(p.bytes)), uintptr(min(len(p.bytes), aheadWindow)))
}
