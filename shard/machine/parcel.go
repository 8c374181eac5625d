package machine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// pieceBytes of a parcel are one entry of the log, as much as a batch of sessions.
const pieceBytes = 512 << 10

// Piece is part of a parcel.
type Piece struct {
	Size, Sum uint64 // of the whole
	Offset    uint64
	Data      []byte
}

func (p Piece) append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendUint(wire.AppendUint(b, p.Size), p.Sum), p.Offset), p.Data)
}

func readPiece(r *wire.Reader) Piece { return Piece{r.Uint(), r.Uint(), r.Uint(), r.Blob()} }

// ReadPiece reads the answer to [Resize.Parcel].
func ReadPiece(answer []byte) (Piece, error) {
	r := wire.NewReader(answer)
	return readPiece(r), r.Err()
}

// The questions to the handover.
const (
	askParcel   = 1
	askContents = 2
	askAttempts = 3
)

// Parcel asks a sealed shard for the [Piece] at an offset of what it has for another one.
func (z Resize) Parcel(target telemetry.ShardID, offset uint64) []byte {
	return wire.AppendUint(wire.AppendUint(z.append([]byte{askParcel}), uint64(target)), offset)
}

// Flows reports whether jump hash moves keys from one shard to another: to those that come, or from those that go.
func (z Resize) Flows(source, target telemetry.ShardID) bool {
	s, t := uint32(source), uint32(target)
	return s != t && s < z.From && t < z.To && (t >= z.From || s >= z.To)
}

// Contents asks what a shard has for each of To shards, itself included. The answer is a list of [Content] as JSON.
func (z Resize) Contents() []byte { return z.append([]byte{askContents}) }

// Content is what a shard holds.
type Content struct {
	Devices       int `json:",omitempty"`
	Sessions      int `json:",omitempty"`
	Retained      int `json:",omitempty"`
	RetainedBytes int `json:",omitempty"`
}

// Attempts is what a shard knows of changes.
type Attempts struct {
	Latest  uint64 // that it was sealed for, or has ended
	Shards  uint32 // that it has switched to; 0 before the first change
	Digests bool   // before that: it has some, which may be for any other shard
}

// AttemptsQuestion asks for that.
func AttemptsQuestion() []byte { return Resize{}.append([]byte{askAttempts}) }

// ReadAttempts reads the answer.
func ReadAttempts(answer []byte) (Attempts, error) {
	r := wire.NewReader(answer)
	return Attempts{r.Uint(), uint32(r.Uint()), r.Bool()}, r.Err()
}

func (m *Machine) attempts() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.handover
	return wire.AppendBool(wire.AppendUint(wire.AppendUint(nil, max(h.ended, h.sealed.Attempt)), uint64(h.count)), h.count == 0 && m.credentials.HasDigests())
}

// shardsMax is meta.ShardsMax.
const shardsMax = 4096

func (m *Machine) queryHandover(request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	what, z := r.Byte(), readResize(r)
	if what == askAttempts {
		return m.attempts(), nil
	}
	if what == askContents && r.Err() == nil && z.To > 0 && z.To <= shardsMax {
		return json.Marshal(m.contents(z.To))
	}
	target, offset := telemetry.ShardID(r.Uint()), r.Uint()
	if what != askParcel || r.Err() != nil || !z.valid() {
		return nil, fmt.Errorf("resize query %d: %w", what, device.ErrInvalid)
	}
	p, err := m.parcel(z, target)
	if err != nil {
		return nil, err
	}
	offset = min(offset, p.size)
	end := min(offset+pieceBytes, p.size)
	m.mu.Lock()
	defer m.mu.Unlock()
	if h := m.handover; end == p.size {
		delete(h.outbox, target)
	} else if h.sealed == z {
		if h.outbox == nil {
			h.outbox = map[telemetry.ShardID]parcel{}
		}
		h.outbox[target] = p
	}
	return Piece{p.size, p.sum, offset, p.data[offset:end]}.append(nil), nil
}

// contents holds the lock only to list the keys.
func (m *Machine) contents(count uint32) []Content {
	type retained struct {
		home  string
		bytes int
	}
	var clients []string
	var messages []retained
	m.mu.Lock()
	all := devices{m.state}
	m.sessions.Keys(func(id string) { clients = append(clients, id) }, func(home string, bytes int) { messages = append(messages, retained{home, bytes}) })
	m.mu.Unlock()
	out := make([]Content, count)
	for _, id := range all.ids(&m.mu) {
		out[telemetry.ShardOf(id, count)].Devices++
	}
	for _, id := range clients {
		out[telemetry.ShardOf(id, count)].Sessions++
	}
	for _, x := range messages {
		share := &out[telemetry.ShardOf(x.home, count)]
		share.Retained, share.RetainedBytes = share.Retained+1, share.RetainedBytes+x.bytes
	}
	return out
}

// parcel packs what goes to another shard. Every replica that is sealed makes the same, at any time.
func (m *Machine) parcel(z Resize, target telemetry.ShardID) (parcel, error) {
	p, leaving, err := m.leaving(z, target)
	if leaving == nil {
		return p, err
	}
	var plain bytes.Buffer
	if err := leaving.view(new(sync.Mutex)).write(device.Writer{W: &plain}); err != nil {
		return p, fmt.Errorf("write handover data for shard %d: %w", target, err)
	}
	p.data = parcelPacker().EncodeAll(plain.Bytes(), nil)
	p.size, p.sum = uint64(len(p.data)), xxhash.Sum64(p.data)
	if _, err := m.unpack(target, p.data); err != nil { // now the change can still be given up
		return p, fmt.Errorf("read handover data for shard %d: %w", target, err)
	}
	return p, nil
}

// leaving is the state that goes to another shard; nil if its parcel is there already. Without a flow that is digests alone,
// see credentials.Digest.ShardKey.
func (m *Machine) leaving(z Resize, target telemetry.ShardID) (parcel, *state, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h, flows := m.handover, z.Flows(m.shard, target)
	if h.sealed != z {
		return parcel{}, nil, errNotSealed
	}
	if p, ok := h.outbox[target]; ok {
		return p, nil, nil
	}
	out := m.blank(Config{Shard: target, Detector: m.cfg.Detector, Features: m.cfg.Features})
	out.index, out.term = h.sealedAt+h.ahead, 0
	home := func(key string) bool { return telemetry.ShardOf(key, z.To) == target }
	sources := z.From // of the target
	if z.To < z.From {
		sources = z.From - z.To
	}
	out.take(m.state, device.Move{
		Has:  func(key string) bool { return flows && home(key) && telemetry.ShardOf(key, z.From) == m.shard },
		Home: home, Common: flows, Sources: int(sources), Index: h.sealedAt,
	})
	return parcel{}, out, nil
}

// unpack reads a parcel.
func (m *Machine) unpack(target telemetry.ShardID, data []byte) (*state, error) {
	z, err := newUnpacker(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	s := newState(&Config{Shard: target, Detector: m.cfg.Detector, Features: m.cfg.Features})
	if err := s.restoreParts(z); err != nil {
		return nil, err
	}
	if !s.anomalies.Packed() {
		return nil, fmt.Errorf("unexpected feature level %d", s.level)
	}
	return s, atEnd(z)
}

// parcelPacker is shared: most parcels are small, and an encoder is not.
var parcelPacker = sync.OnceValue(func() *zstd.Encoder {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(packedWindow), zstd.WithLowerEncoderMem(true), zstd.WithSingleSegment(false)) // the options are valid
	return z
})
