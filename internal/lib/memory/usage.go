package memory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Usage attributes a node's memory to its consumers. All sizes are estimates.
type Usage struct {
	Devices, Series int
	DeviceBytes     int64

	LargestDevice, LargestQueue Top // by bytes
	NewestDevice                Top // by the time of its first message

	holdings map[string]*footprint.Holding // by kind
}

// Top is the name with the highest value so far.
type Top struct {
	Name  string
	Value int64
}

// Offer replaces the name if the value is higher.
func (t *Top) Offer(name string, value int64) {
	if value > t.Value {
		*t = Top{name, value}
	}
}

// Add attributes bytes to a consumer other than devices.
func (u *Usage) Add(consumer string, bytes int) {
	u.AddHolding(&footprint.Holding{Kind: consumer, Bytes: int64(bytes)})
}

// KindDevices is the kind whose size is Usage.DeviceBytes.
const KindDevices = "devices"

// AddHolding adds the part of one shard to a kind.
func (u *Usage) AddHolding(h *footprint.Holding) {
	if u.holdings == nil {
		u.holdings = map[string]*footprint.Holding{}
	}
	if u.holdings[h.Kind] == nil {
		u.holdings[h.Kind] = &footprint.Holding{Kind: h.Kind, OwnerType: h.OwnerType, Ending: h.Ending}
	}
	u.holdings[h.Kind].Merge(h)
}

// Holdings lists the kinds, the largest first.
func (u *Usage) Holdings() []*footprint.Holding {
	return slices.SortedFunc(maps.Values(u.holdings), func(a, b *footprint.Holding) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Kind, b.Kind))
	})
}

func (u *Usage) holding(kind string) *footprint.Holding {
	return cmp.Or(u.holdings[kind], &footprint.Holding{})
}

func (u *Usage) total() (bytes int64) {
	for _, h := range u.holdings {
		bytes += h.Bytes
	}
	return bytes
}

// consumersNamed keeps an alarm readable.
const consumersNamed = 3

// describe names the largest consumers of a total.
func (u *Usage) describe(total int64) string {
	sizes := map[string]int64{fmt.Sprintf("%d devices with %d series", u.Devices, u.Series): u.DeviceBytes}
	for kind, h := range u.holdings {
		if kind != KindDevices {
			sizes[kind] = h.Bytes
		}
	}
	var sum int64
	for _, bytes := range sizes {
		sum += bytes
	}
	if sum > total { // the estimates err on the high side
		for name, bytes := range sizes {
			sizes[name] = int64(float64(bytes) * float64(total) / float64(sum))
		}
	}
	sizes["buffers, caches and requests"] = total - sum
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b))
	})
	var parts []string
	for _, name := range names[:min(len(names), consumersNamed)] {
		if mib := sizes[name] >> 20; mib > 0 {
			parts = append(parts, fmt.Sprintf("%s (%d MiB)", name, mib))
		}
	}
	text := "largest consumers: " + strings.Join(parts, ", ")
	if u.Devices > 0 {
		text += fmt.Sprintf("; newest device %q, largest device %q (%d KiB)", u.NewestDevice.Name, u.LargestDevice.Name, u.LargestDevice.Value>>10)
	}
	if u.LargestQueue.Value > 0 {
		text += fmt.Sprintf("; largest queue: client %q (%d KiB)", u.LargestQueue.Name, u.LargestQueue.Value>>10)
	}
	if h := u.holdings[names[0]]; h != nil && h.Largest().Bytes > 0 && h.Largest().Name != u.LargestQueue.Name {
		text += fmt.Sprintf("; largest owner of %s: %s %q (%d KiB)", h.Kind, h.OwnerType, h.Largest().Name, h.Largest().Bytes>>10)
	}
	return text
}
