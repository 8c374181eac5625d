package machine

import (
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
)

// view is the state at one index, without what waits for the store. It is taken under the machine's lock in
// about a millisecond, whatever the number of devices, and read without it.
type view struct {
	head  []byte
	parts []device.View // in the order of the components
	names []string      // of the parts
	index uint64
}

// view needs the lock, which is given to those who need it to write; release ends it.
func (s *state) view(lock sync.Locker) *view { return s.newView(lock, false) }

// newView is view. With native, it prefers the encodings of device.NativeView.
func (s *state) newView(lock sync.Locker, native bool) *view {
	b := wire.AppendUint(wire.AppendUint(nil, device.Namespace), uint64(s.shard))
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(s.level)), s.index), s.term)
	b = s.once.append(wire.AppendInt(b, s.now))
	v := &view{index: s.index}
	written := slices.DeleteFunc(slices.Clone(s.components), func(c extension.Component) bool {
		sparse, ok := c.State.(device.Sparse)
		return ok && sparse.Empty()
	})
	b = wire.AppendUint(b, uint64(len(written)))
	for _, c := range written {
		part, version := c.View(lock, s.level)
		if n, ok := part.(device.NativeView); ok && native {
			if nativePart, nativeVersion, ok := n.Native(); ok {
				part, version = nativePart, nativeVersion
			}
		}
		b = wire.AppendUint(wire.AppendString(b, c.Name), version)
		v.parts, v.names = append(v.parts, part), append(v.names, c.Name)
	}
	v.head = b
	return v
}

// release needs the lock; nothing is read from the view afterwards.
func (v *view) release() {
	for _, p := range v.parts {
		p.Release()
	}
}

// write writes the state. Unless the view is native, equal states give equal bytes.
func (v *view) write(w device.Writer) error {
	if err := w.Section(v.head); err != nil {
		return err
	}
	for _, p := range v.parts {
		if err := p.Write(w); err != nil {
			return err
		}
		if err := w.Section(nil); err != nil {
			return err
		}
	}
	return nil
}

// Digest is the fingerprint of the state as it is now, and the index of the last
// entry in it; equal logs give equal digests. It costs the CPU time of encoding the state.
func (m *Machine) Digest() (index, digest uint64) {
	m.mu.Lock()
	v := m.view(&m.mu)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		v.release()
	}()
	h := xxhash.New()
	_ = v.write(device.Writer{W: h}) // a hash takes everything
	return v.index, h.Sum64()
}

// restoreParts reads what a view has written. A part that was not written yet leaves its component as it is at first.
func (s *state) restoreParts(from io.Reader) error {
	type stored struct {
		name    string
		version uint64
	}
	var parts []stored
	r := device.Reader{R: from}
	err := r.Section("head", func(in *wire.Reader) error {
		if err := s.checkShard(in); err != nil {
			return err
		}
		s.level, s.index, s.term = uint32(in.Uint()), in.Uint(), in.Uint()
		if s.level > FeatureLevel {
			return format.Unknown("feature level %d of the snapshot", s.level)
		}
		s.devices.Raise(s.level)
		s.readings.Raise(s.level)
		s.anomalies.SetLevel(s.level)
		s.now = in.Int()
		s.once.decode(in, in.Blob)
		for range in.Count(2) {
			parts = append(parts, stored{in.String(), in.Uint()})
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, p := range parts {
		c := s.named(p.name)
		if c == nil || p.version > c.Version {
			return format.Unknown("version %d of %s in the snapshot", p.version, p.name)
		}
		if err := c.Restore(p.version, r); err != nil {
			return fmt.Errorf("restore %s: %w", p.name, err)
		}
		rest, err := r.Bytes()
		if err != nil {
			return fmt.Errorf("read the end of %s: %w", p.name, err)
		}
		if len(rest) > 0 {
			return fmt.Errorf("section %s has %d trailing bytes", p.name, len(rest))
		}
	}
	return nil
}

func (s *state) named(name string) *extension.Component {
	for i := range s.components {
		if s.components[i].Name == name {
			return &s.components[i]
		}
	}
	return nil
}

// checkShard reads whose snapshot it is.
func (s *state) checkShard(in *wire.Reader) error {
	if ns, shard := in.Uint(), telemetry.ShardID(in.Uint()); in.Err() == nil && (ns != device.Namespace || shard != s.shard) {
		return fmt.Errorf("snapshot is for namespace %d, shard %d, want namespace %d, shard %d", ns, shard, device.Namespace, s.shard)
	}
	return in.Err()
}
