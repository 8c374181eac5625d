package ownership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 45

// PageSize is the number of devices in a full response to DevicesQuery.
const PageSize = 10_000

// Holder is an owner with members in a group.
type Holder struct{ Group, Owner string }

// Claim says that an owner has applied a membership. Several owners can claim the same one.
type Claim struct {
	Holder
	Device string
}

func (c Claim) less(other Claim) bool {
	return cmp.Or(strings.Compare(c.Group, other.Group), strings.Compare(c.Owner, other.Owner), strings.Compare(c.Device, other.Device)) < 0
}

// Claims is the component.
type Claims struct {
	tree   *btree.BTreeG[Claim]
	counts map[Holder]int
}

// NewClaims returns the component without claims.
func NewClaims() *Claims {
	const degree = 16
	return &Claims{tree: btree.NewG(degree, Claim.less), counts: map[Holder]int{}}
}

func (s *Claims) add(c Claim) {
	if _, existed := s.tree.ReplaceOrInsert(c); !existed {
		s.counts[c.Holder]++
	}
}

func (s *Claims) remove(c Claim) {
	if _, existed := s.tree.Delete(c); existed {
		s.counts[c.Holder]--
	}
	if s.counts[c.Holder] == 0 {
		delete(s.counts, c.Holder)
	}
}

// Request adds or removes claims on devices of one shard. It is harmless to repeat.
func Request(h Holder, devices []string, add bool) []byte {
	b := wire.AppendBool(device.Request(Kind, feature.Version11), add)
	b = wire.AppendUint(h.append(b), uint64(len(devices)))
	for _, id := range devices {
		b = wire.AppendString(b, id)
	}
	return b
}

func (h Holder) append(b []byte) []byte {
	return wire.AppendString(wire.AppendString(b, h.Group), h.Owner)
}

// Apply implements device.Component.
func (s *Claims) Apply(_ device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	change := s.remove
	if in.Bool() {
		change = s.add
	}
	holder := Holder{in.String(), in.String()}
	devices := make([]string, in.Count(1))
	for i := range devices {
		devices[i] = in.String()
	}
	if in.Err() != nil {
		return nil, fmt.Errorf("decode membership claims: %w", in.Err())
	}
	for _, id := range devices {
		change(Claim{holder, id})
	}
	return nil, nil
}

// DevicesQuery asks for the devices of a holder that follow one, as a JSON list. An empty query asks for the holders.
func DevicesQuery(h Holder, after string) []byte {
	text, _ := json.Marshal(Claim{h, after}) // strings always encode
	return text
}

// Query implements device.Component.
func (s *Claims) Query(lock sync.Locker, request []byte) ([]byte, error) {
	lock.Lock()
	if len(request) == 0 {
		holders := slices.Collect(maps.Keys(s.counts))
		lock.Unlock()
		return json.Marshal(holders)
	}
	tree := s.tree.Clone()
	lock.Unlock()
	var after Claim
	if err := json.Unmarshal(request, &after); err != nil {
		return nil, fmt.Errorf("%w: query for membership claims", device.ErrInvalid)
	}
	var devices []string
	tree.AscendGreaterOrEqual(after, func(c Claim) bool {
		if c.Holder == after.Holder && c != after {
			devices = append(devices, c.Device)
		}
		return c.Holder == after.Holder && len(devices) < PageSize
	})
	return json.Marshal(devices)
}

// Due implements device.Component.
func (s *Claims) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *Claims) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *Claims) Empty() bool { return s.tree.Len() == 0 }

// Forget implements device.Forgetter.
func (s *Claims) Forget(_ device.At, id string, _ bool) {
	for holder := range s.counts {
		s.remove(Claim{holder, id})
	}
}

// Take implements device.Taker.
func (s *Claims) Take(from device.Component, m *device.Move) {
	from.(*Claims).tree.Ascend(func(c Claim) bool {
		if m.Has(c.Device) {
			s.add(c)
		}
		return true
	})
}

// View implements device.Component.
func (s *Claims) View(sync.Locker, uint32) (device.View, uint64) { return view{s.tree.Clone()}, 1 }

type view struct{ tree *btree.BTreeG[Claim] }

func (view) Release() {}

func (v view) Write(w device.Writer) error {
	if err := w.Section(wire.AppendUint(nil, uint64(v.tree.Len()))); err != nil {
		return err
	}
	claims := make([]Claim, 0, v.tree.Len())
	v.tree.Ascend(func(c Claim) bool {
		claims = append(claims, c)
		return true
	})
	return w.Records(uint32(len(claims)), func(b []byte, i uint32) []byte {
		return wire.AppendString(claims[i].append(b), claims[i].Device)
	}, func(uint32) {})
}

// Restore implements device.Component.
func (s *Claims) Restore(_ uint64, r device.Reader) error {
	var count uint32
	err := r.Section("number of claims", func(in *wire.Reader) error {
		count = uint32(in.Uint())
		return nil
	})
	if err != nil {
		return err
	}
	var shared Holder // consecutive claims share its strings
	return r.Records("claims", count, func(in *wire.Reader, _ uint32) error {
		if holder := (Holder{in.String(), in.String()}); holder != shared {
			shared = holder
		}
		s.add(Claim{shared, in.String()})
		return in.Err()
	})
}
