package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// sensorLabel holds the full sensor name in series that would otherwise have the same labels.
const sensorLabel = "sensor"

// separate gives distinct labels to the series of one device, because a single duplicate fails a query for all devices.
// The type and unit labels do not distinguish series: most operations drop them.
func (q *querier) separate(list []*series) {
	if len(list) < 2 || !slices.ContainsFunc(list, func(s *series) bool { return strings.Contains(s.sensor.Name, "{") }) {
		return
	}
	same := map[uint64][]*series{}
	for _, s := range list {
		key := labels.NewBuilder(s.labels).Del(model.MetricTypeLabel, model.MetricUnitLabel).Labels().Hash()
		same[key] = append(same[key], s)
	}
	name := sensorLabel
	for slices.ContainsFunc(list, func(s *series) bool { return s.labels.Has(name) }) {
		name += "_"
	}
	for _, group := range same {
		if len(group) == 1 {
			continue
		}
		for _, s := range group {
			s.labels = labels.NewBuilder(s.labels).Set(name, s.sensor.Name).Labels()
		}
		q.warnings.Add(fmt.Errorf("sensors of device %s have the same labels: the added label %s distinguishes them", group[0].device, name))
	}
}
