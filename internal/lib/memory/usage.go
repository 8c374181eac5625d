package memory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Usage attributes a node's memory to its consumers. All sizes are estimates.
type Usage struct {
	Devices, Series int
	DeviceBytes     int64

	LargestDevice, LargestQueue Top // by bytes
	NewestDevice                Top // by the time of its first message

	others map[string]int64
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
	if u.others == nil {
		u.others = map[string]int64{}
	}
	u.others[consumer] += int64(bytes)
}

// consumersNamed keeps an alarm readable.
const consumersNamed = 3

// describe names the largest consumers of a total.
func (u *Usage) describe(total int64) string {
	sizes := map[string]int64{fmt.Sprintf("%d devices with %d series", u.Devices, u.Series): u.DeviceBytes}
	maps.Copy(sizes, u.others)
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
	return text
}
