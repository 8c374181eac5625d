package v1

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// qualityNames has the name of each quality bit, starting with the lowest.
var qualityNames = [...]string{"receipt-time", "future", "warm-up", "bool", "bad", "text", "clock-unset", "imported"}

// QualityNames returns the names of the bits in q, separated by commas.
func QualityNames(q telemetry.Quality) string {
	var names []string
	for bit, name := range qualityNames {
		if q&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// QualityNames names the quality bits of the reading, with its status in place of "bad".
func (r Reading) QualityNames() string {
	return strings.Trim(string(r.Status)+","+QualityNames(r.Quality&^telemetry.QualityBad), ",")
}

// ParseInclude reads the include parameter: a list of names of the allowed quality bits, separated by commas.
func ParseInclude(list string, allowed telemetry.Quality) (q telemetry.Quality, err error) {
	if list == "" {
		return 0, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		bit := slices.Index(qualityNames[:], strings.TrimSpace(name))
		if bit < 0 || allowed&(1<<bit) == 0 {
			return 0, fmt.Errorf("cannot include %q: use %s", name, strings.ReplaceAll(QualityNames(allowed), ",", " or "))
		}
		q |= 1 << bit
	}
	return q, nil
}
