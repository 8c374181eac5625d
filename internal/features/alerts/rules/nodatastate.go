package rules

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// NoDataKind is the number of the component NoData.
const NoDataKind device.Kind = 62

// Empty implements device.Sparse.
func (n *NoData) Empty() bool { return n.polled == 0 }

// Forget implements device.Forgetter. The list of alerts closes those of the device.
func (n *NoData) Forget(_ device.At, id string, _ bool) {
	if dev, ok := n.s.deps.Devices.Find(id); ok && dev < n.devices.Len() {
		n.devices.Clear(dev)
	}
}

// Take implements device.Taker.
func (n *NoData) Take(from device.Component, m *device.Move) {
	other := from.(*NoData)
	n.polled = max(n.polled, other.polled)
	for _, dev := range m.Devices {
		if dev.From >= other.devices.Len() {
			continue
		}
		list := slices.Clone(*other.devices.Peek(dev.From))
		for i := range list {
			list[i].inputs = slices.Clone(list[i].inputs)
		}
		*n.of(dev.To) = list
	}
}

// Latest implements device.Clocked.
func (n *NoData) Latest() int64 { return n.polled }

// PutBack implements device.Clocked. The next poll corrects the times of the inputs.
func (n *NoData) PutBack(_ device.At, now, latest int64) {
	if n.polled > latest {
		n.polled = now
	}
}

// noDataView has the encoded sections. The last one is empty.
type noDataView [][]byte

// Write implements device.View.
func (v noDataView) Write(w device.Writer) error {
	for _, section := range v {
		if err := w.Section(section); err != nil {
			return err
		}
	}
	return nil
}

// Release implements device.View.
func (noDataView) Release() {}

// View implements device.Component.
func (n *NoData) View(sync.Locker, uint32) (device.View, uint64) {
	const sectionBytes = 1 << 20
	var v noDataView
	b := wire.AppendInt(nil, n.polled)
	for dev := range n.devices.Len() {
		for _, c := range *n.devices.Peek(dev) {
			if len(b) > sectionBytes {
				v = append(v, b)
				b = nil
			}
			b = c.append(wire.AppendUint(b, uint64(dev)))
		}
	}
	return append(v, b, nil), 1
}

func (c *coverage) append(b []byte) []byte {
	b = wire.AppendString(b, c.rule)
	b = wire.AppendInt(b, c.alert.Opened)
	b = wire.AppendString(b, c.alert.ID)
	b = wire.AppendUint(b, uint64(c.lost))
	b = wire.AppendBool(b, c.asking)
	b = wire.AppendUint(b, uint64(len(c.inputs)))
	for _, in := range c.inputs {
		b = wire.AppendString(b, in.name)
		b = wire.AppendInt(b, in.stamp)
		b = wire.AppendInt(b, in.heard)
	}
	return b
}

// Restore implements device.Component.
func (n *NoData) Restore(_ uint64, r device.Reader) (err error) {
	names := seriesNames{}
	for more := true; more && err == nil; {
		err = r.Section("inputs of rules", func(in *wire.Reader) error {
			more = in.Len() > 0
			if n.polled == 0 {
				n.polled = in.Int()
			}
			for in.Err() == nil && in.Len() > 0 {
				dev := in.Uint()
				if dev >= uint64(n.s.deps.Devices.Devices.Len()) {
					return fmt.Errorf("unknown device number %d", dev)
				}
				list := n.of(uint32(dev))
				*list = append(*list, readCoverage(in, names))
			}
			return nil
		})
	}
	return err
}

func readCoverage(in *wire.Reader, names seriesNames) coverage {
	c := coverage{
		rule:   in.String(),
		alert:  anomalies.RuleAlert{Opened: in.Int(), ID: in.String()},
		lost:   int(in.Uint()),
		asking: in.Bool(),
	}
	for range in.Count(3) {
		c.inputs = append(c.inputs, inputAge{seriesName: names.parse(in.String()), stamp: in.Int(), heard: in.Int()})
	}
	return c
}
