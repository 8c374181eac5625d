package device

import (
	"maps"
	"slices"
)

// next is the number behind all others.
func next[T any](values *Column[T], columns []column) uint32 {
	for _, c := range columns {
		c.Add()
	}
	return values.Add()
}

// number is the smallest that is free.
func number[T any](values *Column[T], free *[]uint32, columns []column) uint32 {
	n := len(*free)
	if n == 0 {
		return next(values, columns)
	}
	i := (*free)[n-1]
	*free = (*free)[:n-1]
	return i
}

// release clears what is kept under a number, and frees it.
func release[T any](i uint32, values *Column[T], free *[]uint32, columns []column) {
	for _, c := range columns {
		c.Clear(i)
	}
	values.Clear(i)
	at, _ := slices.BinarySearchFunc(*free, i, func(a, b uint32) int { return int(int64(b) - int64(a)) })
	*free = slices.Insert(*free, at, i)
}

// Remove takes a device out, with its series and everything that columns have of it.
func (g *Registry) Remove(dev uint32) {
	g.removed = true
	d := *g.Devices.Peek(dev)
	if d.changed > 0 {
		at := slices.Index(g.changed, dev)
		g.changed = slices.Delete(g.changed, at, at+1)
	}
	g.unindexed += int(d.sensors)
	for n := d.firstSeries; n != None; {
		s := *g.Series.Peek(n)
		delete(g.bySensor, uint64(dev)<<32|uint64(s.Sensor))
		release(n, &g.Series, &g.freeSeries, g.ofSeries)
		g.Series.At(n).Device = None
		n = s.next
	}
	g.index.remove(dev, g.index.hash(d.ID))
	release(dev, &g.Devices, &g.freeDevices, g.ofDevices)
}

// RemoveSeries takes the series of a device out for which remove returns true, with everything that columns have of them.
func (g *Registry) RemoveSeries(dev uint32, remove func(series uint32) bool) (removed int) {
	var kept []uint32
	for _, n := range slices.Collect(g.EachSeries(dev)) {
		key := uint64(dev)<<32 | uint64(g.Series.Peek(n).Sensor)
		delete(g.bySensor, key)
		if !remove(n) {
			kept = append(kept, n)
			continue
		}
		release(n, &g.Series, &g.freeSeries, g.ofSeries)
		g.Series.At(n).Device = None
		removed++
	}
	g.removed = g.removed || removed > 0
	g.unindexed += removed
	d := g.Devices.At(dev)
	d.firstSeries = None
	d.lastSeries = None
	d.hint = None
	d.sensors = uint32(len(kept))
	for _, n := range kept {
		g.Series.At(n).next = None
		g.link(d, n)
		if len(kept) > searched {
			g.bySensor[uint64(dev)<<32|uint64(g.Series.Peek(n).Sensor)] = n
		}
	}
	return removed
}

// Count is the number of devices.
func (g *Registry) Count() int { return int(g.Devices.Len()) - len(g.freeDevices) }

// findFree finds the free numbers after a restore.
func (g *Registry) findFree() {
	for i := g.Devices.Len(); i > 0; i-- {
		if g.Devices.Peek(i-1).ID == "" {
			g.freeDevices = append(g.freeDevices, i-1)
		}
	}
	for i := g.Series.Len(); i > 0; i-- {
		if g.Series.Peek(i-1).Device == None {
			g.freeSeries = append(g.freeSeries, i-1)
		}
	}
}

// Trim frees the memory of removed devices and series. It does not change the replicated state.
func (g *Registry) Trim() {
	if len(g.freeDevices)+len(g.freeSeries) < chunkValues {
		return
	}
	if g.unindexed > len(g.bySensor) { // a map does not shrink, and neither does its clone
		g.bySensor = maps.Collect(maps.All(g.bySensor))
		g.unindexed = 0
	}
	g.Devices.Trim()
	for _, c := range slices.Concat(g.ofDevices, g.ofSeries) {
		if trimmer, ok := c.(interface{ Trim() }); ok {
			trimmer.Trim()
		}
	}
}
