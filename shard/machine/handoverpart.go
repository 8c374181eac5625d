package machine

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// The handover is a component for its part of a snapshot. Its requests and questions are the machine's.

var errOfMachine = errors.New("handover requests are handled by the state machine")

// Apply implements device.Component.
func (h *handover) Apply(device.At, []byte) ([]byte, error) { return nil, errOfMachine }

// Query implements device.Component.
func (h *handover) Query(sync.Locker, []byte) ([]byte, error) { return nil, errOfMachine }

// Due implements device.Component.
func (h *handover) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (h *handover) Tick(device.At, int64) {}

// Take implements device.Taker: see switchOver.
func (h *handover) Take(device.Component, *device.Move) {}

// Empty implements device.Sparse.
func (h *handover) Empty() bool { return h.ended == 0 && h.count == 0 && !h.isSealed() }

// View implements device.Component.
func (h *handover) View(sync.Locker, uint32) (device.View, uint64) {
	b := appendCounts(wire.AppendUint(wire.AppendUint(nil, h.ended), uint64(h.count)), h.earlier)
	b = wire.AppendUint(h.sealed.append(wire.AppendInt(wire.AppendUint(b, h.ahead), h.newest)), h.sealedAt)
	b = wire.AppendUint(wire.AppendInt(b, h.adopted), uint64(len(h.eras)))
	for _, e := range h.eras {
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, e.behind), e.ahead), uint64(e.count))
	}
	return &handoverView{wire.AppendUint(b, uint64(len(h.inbox))), maps.Clone(h.inbox)}, 1
}

type handoverView struct {
	head  []byte
	inbox map[telemetry.ShardID]parcel
}

// Release implements device.View.
func (v *handoverView) Release() {}

// Write implements device.View.
func (v *handoverView) Write(w device.Writer) error {
	if err := w.Section(v.head); err != nil {
		return err
	}
	for _, source := range slices.Sorted(maps.Keys(v.inbox)) {
		p := v.inbox[source]
		if err := w.Section(Piece{Size: p.size, Sum: p.sum, Data: p.data}.append(wire.AppendUint(nil, uint64(source)))); err != nil {
			return err
		}
	}
	return nil
}

// Restore implements device.Component.
func (h *handover) Restore(_ uint64, r device.Reader) error {
	var parcels uint64
	err := r.Section("handover", func(in *wire.Reader) error {
		h.ended, h.count, h.earlier = in.Uint(), uint32(in.Uint()), readCounts(in)
		h.ahead, h.newest, h.sealed, h.sealedAt, h.adopted = in.Uint(), in.Int(), readResize(in), in.Uint(), in.Int()
		for range in.Count(3) {
			h.eras = append(h.eras, era{in.Uint(), in.Uint(), uint32(in.Uint())})
		}
		parcels = in.Uint()
		return nil
	})
	h.inbox = map[telemetry.ShardID]parcel{}
	for ; parcels > 0 && err == nil; parcels-- {
		err = r.Section("parcel", func(in *wire.Reader) error {
			source, p := telemetry.ShardID(in.Uint()), readPiece(in)
			h.inbox[source] = parcel{p.Size, p.Sum, slices.Clip(p.Data)}
			return nil
		})
	}
	return err
}
