package datacmd

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

var hexadecimal = regexp.MustCompile(`^[0-9A-Fa-f]+$`)

// hexWatch finds the sensors whose values are hexadecimal. A value without letters is taken for a decimal number.
type hexWatch struct {
	numeric map[string]bool
	texts   map[string]string // an example for each sensor
}

func newHexWatch() *hexWatch {
	return &hexWatch{numeric: map[string]bool{}, texts: map[string]string{}}
}

func (h *hexWatch) add(messages []telemetry.Message) {
	for i := range messages {
		for _, r := range messages[i].Readings {
			h.numeric[r.Sensor] = true
		}
		for _, r := range messages[i].Marked {
			k := telemetry.ParseKey(r.Sensor)
			if k.IsText && hexadecimal.MatchString(k.Text) && strings.ContainsAny(k.Text, "0123456789") {
				h.texts[k.Sensor] = k.Text
			}
		}
	}
}

func (h *hexWatch) warn(w io.Writer) {
	for _, sensor := range slices.Sorted(maps.Keys(h.texts)) {
		if h.numeric[sensor] {
			fmt.Fprintf(w, "sluice: warning: sensor %q has both numbers and the text %q: if its values are hexadecimal, "+
				"those without a letter are misread as decimal numbers\n", sensor, h.texts[sensor])
		}
	}
}
