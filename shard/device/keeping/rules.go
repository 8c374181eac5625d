package keeping

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// RulesMax is the number of rules that a cluster can have.
const RulesMax = 256

const (
	day     = 24 * time.Hour
	keepMin = time.Hour // also catches 6m meant as months
	keepMax = 36500 * day
)

// Selector says which readings a rule is for. An empty field selects all.
type Selector struct {
	Sensor string `json:"sensor,omitempty"`
	Group  string `json:"group,omitempty"`
}

// Check validates the names.
func (s Selector) Check() error {
	if len(s.Sensor) > telemetry.NameBytesMax || !utf8.ValidString(s.Sensor) || strings.ContainsFunc(s.Sensor, unicode.IsControl) {
		return fmt.Errorf("invalid sensor name %.140q: use 1 to %d bytes of UTF-8 without control characters", s.Sensor, telemetry.NameBytesMax)
	}
	if strings.Contains(s.Sensor, "*") {
		return fmt.Errorf("sensor %q: patterns are not supported: set one rule for each sensor, or omit the sensor to select all", s.Sensor)
	}
	if s.Group != "" {
		return telemetry.CheckGroup(s.Group)
	}
	return nil
}

func (s Selector) String() string {
	text := "all sensors"
	if s.Sensor != "" {
		text = fmt.Sprintf("sensor %q", s.Sensor)
	}
	if s.Group != "" {
		text += fmt.Sprintf(" in group %q", s.Group)
	}
	return text
}

// ParseKeep reads a duration or "forever".
func ParseKeep(text string) (store.Keep, error) {
	if text == "forever" {
		return store.Forever, nil
	}
	d, err := duration.Parse(text)
	if err != nil || d < keepMin || d > keepMax || d%time.Hour != 0 {
		return 0, fmt.Errorf("invalid retention %.80q: use whole hours or days from 1h to 36500d, such as 48h or 90d, or forever", text)
	}
	return store.Keep(d), nil
}

// FormatKeep reverses ParseKeep.
func FormatKeep(k store.Keep) string {
	switch d := time.Duration(k); {
	case k == store.Forever:
		return "forever"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return d.String()
	}
}

// Rules are all rules of a cluster.
type Rules map[Selector]store.Keep

// storedRule is an element of the document, which is a JSON array.
type storedRule struct {
	Selector
	Keep string `json:"keep"`
}

// Parse reads the document. An unknown field is an error, because it might narrow a rule.
func Parse(text string) (Rules, error) {
	var list []storedRule
	if text != "" {
		in := json.NewDecoder(strings.NewReader(text))
		in.DisallowUnknownFields()
		if err := in.Decode(&list); err != nil {
			return nil, fmt.Errorf("decode retention rules: %w", err)
		}
	}
	if len(list) > RulesMax {
		return nil, fmt.Errorf("the limit of %d retention rules has been reached: delete some, or use groups", RulesMax)
	}
	rules := Rules{}
	for _, r := range list {
		keep, err := ParseKeep(r.Keep)
		if err := errors.Join(err, r.Check()); err != nil {
			return nil, err
		}
		rules[r.Selector] = keep
	}
	return rules, nil
}

// Text reverses Parse.
func (r Rules) Text() string {
	if len(r) == 0 {
		return ""
	}
	var list []storedRule
	for _, s := range r.Selectors() {
		list = append(list, storedRule{s, FormatKeep(r[s])})
	}
	text, _ := json.Marshal(list) // strings only
	return string(text)
}

// Selectors lists the rules by group and sensor.
func (r Rules) Selectors() []Selector {
	return slices.SortedFunc(maps.Keys(r), func(a, b Selector) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Sensor, b.Sensor))
	})
}

// Keep returns the retention of a sensor of a device in some groups; "" stands for a sensor that no rule names. Rules with a
// sensor and a group come first, then those with either, then the one with neither. Among equals, the longest wins.
func (r Rules) Keep(groups []string, sensor string) store.Keep {
	var both, either store.Keep
	if sensor != "" {
		either = r[Selector{Sensor: sensor}]
	}
	for _, group := range groups {
		if sensor != "" {
			both = max(both, r[Selector{sensor, group}])
		}
		either = max(either, r[Selector{Group: group}])
	}
	return cmp.Or(both, either, r[Selector{}], store.Forever)
}

// Names returns the sensors and groups that the rules name, sorted.
func Names(all ...Rules) (sensors, groups []string) {
	for _, r := range all {
		for s := range r {
			sensors, groups = append(sensors, s.Sensor), append(groups, s.Group)
		}
	}
	distinct := func(list []string) []string {
		slices.Sort(list)
		return slices.DeleteFunc(slices.Compact(list), func(s string) bool { return s == "" })
	}
	return distinct(sensors), distinct(groups)
}

// Shortens reports whether a device in some groups keeps any sensor for less time under next than under r.
func (r Rules) Shortens(next Rules, groups []string) bool {
	sensors, _ := Names(r, next)
	return r.shortens(next, groups, sensors)
}

func (r Rules) shortens(next Rules, groups, sensors []string) bool {
	shorter := func(sensor string) bool { return next.Keep(groups, sensor) < r.Keep(groups, sensor) }
	return shorter("") || slices.ContainsFunc(sensors, shorter)
}

// ShortensOnMove reports whether a device keeps any sensor for less time after its groups change.
func (r Rules) ShortensOnMove(from, to []string) bool {
	sensors, _ := Names(r)
	return slices.ContainsFunc(append(sensors, ""), func(sensor string) bool { return r.Keep(to, sensor) < r.Keep(from, sensor) })
}

// ShortensAny is Shortens for any groups that a device could be in. Two suffice: those of the old and the new winning rule.
func (r Rules) ShortensAny(next Rules) bool {
	sensors, groups := Names(r, next)
	for i := range groups {
		for _, other := range groups[i:] {
			if r.shortens(next, []string{groups[i], other}, sensors) {
				return true
			}
		}
	}
	return r.shortens(next, nil, sensors)
}
