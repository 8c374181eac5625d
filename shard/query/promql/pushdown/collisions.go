package pushdown

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// sensorLabel holds the full sensor name in series that would otherwise have the same labels.
const sensorLabel = "sensor"

// Separate gives distinct labels to the series of one device, because a single duplicate fails a query for all devices.
// The type and unit labels do not distinguish series: most operations drop them.
func Separate(list []*Series, warn func(error)) {
	if len(list) < 2 || !slices.ContainsFunc(list, func(s *Series) bool { return strings.ContainsAny(s.Sensor, "{~") }) {
		return
	}
	same := map[uint64][]*Series{}
	for _, s := range list {
		key := labels.NewBuilder(s.Labels).Del(model.MetricTypeLabel, model.MetricUnitLabel).Labels().Hash()
		same[key] = append(same[key], s)
	}
	name := sensorLabel
	for slices.ContainsFunc(list, func(s *Series) bool { return s.Labels.Has(name) }) {
		name += "_"
	}
	for _, group := range same {
		if len(group) == 1 {
			continue
		}
		for _, s := range group {
			s.Labels = labels.NewBuilder(s.Labels).Set(name, s.Sensor).Labels()
		}
		warn(fmt.Errorf("sensors of device %s have the same labels: the added label %s distinguishes them", group[0].Device, name))
	}
}
