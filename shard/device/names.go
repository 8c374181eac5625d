package device

// A NameHolder is a component that stores the numbers of names, or caches values by them.
type NameHolder interface {
	// MarkNames sets used[n] for every name that the component needs.
	MarkNames(used []bool)
	// RenumberNames replaces every marked number n with numbers[n], and drops caches.
	RenumberNames(numbers []uint32)
}

// MarkNames marks the names of all series.
func (g *Registry) MarkNames(used []bool) {
	for i := range g.Series.Len() {
		if s := g.Series.Peek(i); s.Device != None {
			used[s.Sensor] = true
		}
	}
}

// CompactNames drops the unused names, and returns the new numbers for every NameHolder. The order is preserved.
func (g *Registry) CompactNames(used []bool) (numbers []uint32) {
	old := g.names // views may still read it
	g.names = nil
	g.byName = map[string]uint32{}
	numbers = make([]uint32, len(old))
	for i, name := range old {
		numbers[i] = None
		if used[i] {
			numbers[i] = uint32(len(g.names))
			g.byName[name] = numbers[i]
			g.names = append(g.names, name)
		}
	}
	g.bySensor = map[uint64]uint32{}
	for i := range g.Series.Len() {
		s := *g.Series.Peek(i)
		if s.Device == None {
			continue
		}
		if numbers[s.Sensor] != s.Sensor {
			g.Series.At(i).Sensor = numbers[s.Sensor]
		}
		if g.Sensors(s.Device) > searched {
			g.bySensor[uint64(s.Device)<<32|uint64(numbers[s.Sensor])] = i
		}
	}
	return numbers
}
