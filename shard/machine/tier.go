package machine

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/tier"
)

const tierKind device.Kind = 34

// tierState is the component that has the catalog of the shard's objects.
type tierState struct{ catalog *tier.Catalog }

// Tier returns the catalog of the shard's objects, which must not be modified.
func (m *Machine) Tier() *tier.Catalog {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tier.catalog
}

// TierRequest returns the request for a change of that catalog.
func TierRequest(change *tier.Change) []byte {
	return change.Append(device.Request(tierKind, feature.Tiering))
}

// Apply implements device.Component.
func (t *tierState) Apply(_ device.At, request []byte) ([]byte, error) {
	next, err := t.catalog.ApplyEncoded(request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, device.ErrInvalid)
	}
	t.catalog = next
	return nil, nil
}

// Query implements device.Component.
func (*tierState) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, format.Unknown("tier query")
}

// Due implements device.Component.
func (*tierState) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (*tierState) Tick(device.At, int64) {}

// Take implements device.Taker. Objects stay with their log, like files.
func (t *tierState) Take(from device.Component, m *device.Move) {
	if m.Own {
		*t = *from.(*tierState)
	}
}

// Empty implements device.Sparse.
func (t *tierState) Empty() bool { return t.catalog.Version == 0 }

// View implements device.Component.
func (t *tierState) View(sync.Locker, uint32) (device.View, uint64) { return tierView(*t), 1 }

// Restore implements device.Component.
func (t *tierState) Restore(_ uint64, r device.Reader) error {
	return r.Section("catalog", func(in *wire.Reader) error {
		t.catalog = tier.ReadCatalog(in)
		return nil
	})
}

type tierView tierState

// Write implements device.View.
func (v tierView) Write(w device.Writer) error { return w.Section(v.catalog.Append(nil)) }

// Release implements device.View.
func (tierView) Release() {}
