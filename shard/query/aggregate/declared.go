package aggregate

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
)

// deeperLookup is the factor by which a search for valid readings grows.
const deeperLookup = 32

// restricts reports whether a declaration excludes values, which summaries and databases would count.
func (q *Query) restricts() bool {
	return slices.ContainsFunc(q.Declared, func(d sensor.Declaration) bool { return d.Restricts() })
}

// selectDeclared evaluates the selectors of the declarations for a batch.
func (e *evaluator) selectDeclared(ctx context.Context, ids []string) (err error) {
	if len(e.Declared) == 0 || e.summable() {
		return nil
	}
	e.declarations, err = interpret.NewDeclarations(e.Declared, func(selector string) ([]string, error) {
		return e.selectDevices(ctx, Selection{IDs: ids, Where: selector, Now: e.Now}, len(ids))
	})
	return err
}

// addValid adds the runs of readings between invalid ones.
func (s *series) addValid(times []int64, values []float64) {
	start := 0
	for i := 0; s.declared.Restricts() && i < len(times); i++ {
		if !s.declared.Allows(values[i]) {
			s.addReadings(times[start:i], values[start:i])
			start = i + 1
		}
	}
	s.addReadings(times[start:], values[start:])
}

// nearestValid removes the invalid numbers from the result of a lookup, and searches further if none remains.
func (b *batch) nearestValid(ctx context.Context, l scan.Lookup, ref scan.Ref, found []scan.Reading) ([]scan.Reading, error) {
	d := b.declarations.Of(ref.Device, ref.Sensor)
	if !d.Restricts() {
		return found, nil
	}
	wanted := l.Count
	l.Series = []scan.Ref{ref}
	for {
		exhausted := len(found) < l.Count
		found = slices.DeleteFunc(found, func(r scan.Reading) bool { return !d.Allows(r.Value) })
		switch n := min(wanted, len(found)); {
		case n > 0 && l.First:
			return slices.Clone(found[:n]), nil
		case n > 0 || exhausted:
			return slices.Clone(found[len(found)-n:]), nil
		case l.Count == interpret.PlateauMax:
			b.outcome.warn(fmt.Sprintf("device %s: the %d readings of %q next to the time range are invalid: widen the range to include a valid one",
				ref.Device, interpret.PlateauMax, ref.Sensor))
			return nil, nil
		}
		l.Count = min(deeperLookup*l.Count, interpret.PlateauMax)
		more, err := scan.Nearest(ctx, b.shard.Source, l)
		if err != nil {
			return nil, err
		}
		found = more[0]
	}
}

func (q *Query) unitsOf(rows []Row) map[string]string {
	if len(q.Declared) == 0 {
		return nil
	}
	units := map[string]string{}
	for i := range rows {
		if _, known := units[rows[i].Sensor]; !known {
			units[rows[i].Sensor] = sensor.UnitOf(q.Declared, rows[i].Sensor)
		}
	}
	maps.DeleteFunc(units, func(_, unit string) bool { return unit == "" })
	return units
}

// mixedUnits names the sensors whose devices are combined although their declarations have different units.
func (q *Query) mixedUnits() (assumptions []string) {
	for i := 0; !q.listsDevices() && i < len(q.Sensors); i++ {
		units := map[string]bool{}
		for k := range q.Declared {
			d := &q.Declared[k]
			if !d.Matches(q.Sensors[i]) {
				continue
			}
			units[d.Unit] = true
			if d.Devices == "" {
				break
			}
		}
		delete(units, "")
		if len(units) > 1 {
			assumptions = append(assumptions, fmt.Sprintf("%q is declared in the units %q, which are not converted: select or group the devices by unit",
				q.Sensors[i], slices.Sorted(maps.Keys(units))))
		}
	}
	return assumptions
}
