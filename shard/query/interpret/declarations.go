package interpret

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// matchingMax bounds the cache of names, which a faulty device may invent.
const matchingMax = 4096

var undeclared sensor.Declaration

// Declarations finds the declaration of each series of some devices. A nil value has none. It is not safe for concurrent use.
type Declarations struct {
	list     []sensor.Declaration
	selected map[string][]string              // the ascending devices, by selector
	matching map[string][]*sensor.Declaration // by series
}

// NewDeclarations takes a list in order of precedence, and calls selectDevices once for each of its selectors.
func NewDeclarations(list []sensor.Declaration, selectDevices func(selector string) ([]string, error)) (*Declarations, error) {
	x := &Declarations{list: list, selected: map[string][]string{}, matching: map[string][]*sensor.Declaration{}}
	for i := range list {
		d := &list[i]
		if _, done := x.selected[d.Devices]; done || d.Devices == "" {
			continue
		}
		ids, err := selectDevices(d.Devices)
		if err != nil {
			return nil, fmt.Errorf("select the devices of sensor %q: %w", d.Sensor, err)
		}
		slices.Sort(ids)
		x.selected[d.Devices] = ids
	}
	return x, nil
}

// Of returns the declaration of a series, which is empty if there is none.
func (x *Declarations) Of(device, series string) *sensor.Declaration {
	if x == nil || len(x.list) == 0 {
		return &undeclared
	}
	matching, known := x.matching[series]
	if !known {
		matching = x.match(series)
		if len(x.matching) == matchingMax {
			clear(x.matching)
		}
		x.matching[series] = matching
	}
	return x.first(device, matching)
}

func (x *Declarations) match(series string) (matching []*sensor.Declaration) {
	for i := range x.list {
		if x.list[i].Matches(series) {
			matching = append(matching, &x.list[i])
		}
	}
	return matching
}

func (x *Declarations) first(device string, matching []*sensor.Declaration) *sensor.Declaration {
	for _, d := range matching {
		if d.Devices == "" {
			return d
		}
		if _, found := slices.BinarySearch(x.selected[d.Devices], device); found {
			return d
		}
	}
	return &undeclared
}

// Restricting returns the declarations that decide about validity: none unless one of them excludes values.
func Restricting(list []sensor.Declaration) []sensor.Declaration {
	for i := len(list); i > 0; i-- {
		if list[i-1].Restricts() {
			return list[:i]
		}
	}
	return nil
}
