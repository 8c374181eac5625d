package machine

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// This file has the meanings that a shard inherits from levels below feature.Minimum. See package meaning.

const meaningsKind device.Kind = 52

type earlierMeanings = meaning.Set

// MeaningsRequest replaces the earlier meanings that a shard keeps.
func MeaningsRequest(set meaning.Set) []byte {
	return append(device.Request(meaningsKind, byte(set.Level())), set.Text()...)
}

// Meanings returns the earlier meanings that the shard keeps.
func (m *Machine) Meanings() meaning.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.meanings
}

// inheritMeanings precedes a rise of the level. New shards can pass through the levels up to feature.Operations, so those imply nothing.
func (s *state) inheritMeanings(next uint32) {
	if s.level > feature.Operations && s.level < feature.StoredMeanings {
		s.meanings = meaning.Inherited(s.level, next)
	}
}

// meanings is the component that replicates state.meanings.
type meanings struct{ s *state }

func (c meanings) Apply(_ device.At, request []byte) ([]byte, error) {
	set, err := meaning.Parse(string(request))
	if err != nil {
		return nil, err
	}
	c.s.meanings = set
	c.s.features.MeaningsChanged()
	return nil, nil
}

func (meanings) Query(sync.Locker, []byte) ([]byte, error) { return nil, device.ErrInvalid }

func (meanings) Due(int64, int64) bool { return false }

func (meanings) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (c meanings) Empty() bool { return c.s.meanings == meaning.Set{} }

// Take implements device.Taker. The meanings travel with the devices, so that they apply to a new shard's first reading.
func (c meanings) Take(from device.Component, _ *device.Move) {
	if c.Empty() {
		c.s.meanings = from.(meanings).s.meanings
	}
}

func (c meanings) View(sync.Locker, uint32) (device.View, uint64) {
	return meaningsView(c.s.meanings.Text()), 1
}

func (c meanings) Restore(_ uint64, r device.Reader) error {
	return r.Section("meanings", func(in *wire.Reader) (err error) {
		c.s.meanings, err = meaning.Parse(in.String())
		return err
	})
}

type meaningsView string

func (v meaningsView) Write(w device.Writer) error {
	return w.Section(wire.AppendString(nil, string(v)))
}

func (meaningsView) Release() {}
