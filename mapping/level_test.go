package mapping

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func TestBuiltInMappingsCanBeSetDuringAnUpgrade(t *testing.T) {
	for level := uint32(feature.Detection); level <= feature.Latest; level++ {
		m := New(nil)
		m.Level = func() uint32 { return level }
		for _, name := range ReadyNames() {
			text, _ := ReadyAt(name, level)
			if err := m.CheckOne(map[string]string{name: text}, name); err != nil {
				t.Errorf("%s at level %d: %v", name, level, err)
			}
			if current, _ := Ready(name); level == feature.Latest && text != current {
				t.Errorf("%s is outdated at the latest level", name)
			}
		}
	}
}
