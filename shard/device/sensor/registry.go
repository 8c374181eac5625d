package sensor

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/zone"
)

// The kind of the documents in the meta group, and its limits.
const (
	Kind     = "sensors"
	Max      = 256
	BytesMax = 8 << 10
)

// document is the stored form of a declaration.
type document struct {
	Declaration
	Offsets []zone.Offset `json:"offsets,omitempty"` // of TimeZone
}

// Encode returns the document of a valid declaration.
func Encode(d Declaration, now time.Time) (string, error) {
	stored := document{Declaration: d}
	if d.TimeZone != "" {
		var err error
		if stored.Offsets, err = zone.Offsets(d.TimeZone, now); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(stored)
	return string(text), err
}

// decode reads a document. The result does not depend on the machine's time zone data.
func decode(text string) (Declaration, error) {
	var stored document
	err := json.Unmarshal([]byte(text), &stored)
	stored.offsets = stored.Offsets
	return stored.Declaration, cmp.Or(err, stored.Validate())
}

// Decode reads documents. Its result has those that are valid.
func Decode(texts map[string]string) (map[string]Declaration, error) {
	all, err := decodeAll(texts)
	for name, d := range all {
		d.offsets = nil
		all[name] = d
	}
	return all, err
}

func decodeAll(texts map[string]string) (map[string]Declaration, error) {
	all := map[string]Declaration{}
	var errs []error
	for name, text := range texts {
		d, err := decode(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("sensor %s: %w", name, err))
			continue
		}
		all[name] = d
	}
	return all, errors.Join(errs...)
}

// Check validates a document beside the others, for package cluster/settings.
func Check(texts map[string]string, name string) error {
	d, err := decode(texts[name])
	if err != nil {
		return err
	}
	for otherName, text := range texts {
		var other Declaration
		if otherName != name && json.Unmarshal([]byte(text), &other) == nil && other.Sensor == d.Sensor && other.Devices == d.Devices {
			return fmt.Errorf("the setting %s declares the same sensor for the same devices", otherName)
		}
	}
	return nil
}

// Registry has the declarations that are in force on a node. It is safe for concurrent use. A nil Registry is empty.
type Registry struct {
	mappings func() map[string]string
	ordered  atomic.Pointer[[]setting]
	metadata atomic.Pointer[[]string] // see FromMetadata
}

// NewRegistry takes the cluster's mappings by name, which supply defaults. mappings may be nil.
func NewRegistry(mappings func() map[string]string) *Registry { return &Registry{mappings: mappings} }

// setting is a declaration with its name.
type setting struct {
	Declaration
	name string
}

// Use replaces all declarations.
func (r *Registry) Use(texts map[string]string) error {
	all, err := Decode(texts)
	ordered := byPrecedence(all)
	r.ordered.Store(&ordered)
	var metadata []string
	for i := range ordered {
		if ordered[i].FromMetadata {
			metadata = append(metadata, ordered[i].Sensor)
		}
	}
	r.metadata.Store(&metadata)
	return err
}

// FromMetadata returns the metadata keys whose numbers are readings. The caller must not change the slice.
func (r *Registry) FromMetadata() []string {
	if r == nil || r.metadata.Load() == nil {
		return nil
	}
	return *r.metadata.Load()
}

func byPrecedence(all map[string]Declaration) (ordered []setting) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		ordered = append(ordered, setting{all[name], name})
	}
	slices.SortStableFunc(ordered, func(a, b setting) int {
		return cmp.Or(b.specificity()-a.specificity(), len(b.Sensor)-len(a.Sensor))
	})
	return ordered
}

func (d *setting) specificity() (n int) {
	if strings.HasPrefix(d.name, defaultPrefix) {
		return -1
	}
	if !d.isPattern() {
		n += 2
	}
	if d.Devices != "" {
		n++
	}
	return n
}

// For returns the declarations that may cover some sensors, or all for an empty list. The first that covers a series applies.
func (r *Registry) For(sensors []string) (list []Declaration) {
	var all []setting
	if r != nil && r.ordered.Load() != nil {
		all = *r.ordered.Load()
	}
	if r != nil && r.mappings != nil {
		all = slices.Concat(all, defaultsOf(r.mappings()))
	}
	for i := range all {
		d := &all[i].Declaration
		if len(sensors) == 0 || strings.ContainsAny(d.Sensor, "{=}") || slices.ContainsFunc(sensors, d.Matches) {
			list = append(list, *d)
		}
	}
	return list
}

// Of returns the declaration of a series, which is empty if there is none. selects reports whether a selector matches the device.
func (r *Registry) Of(series string, selects func(selector string) (bool, error)) (Declaration, error) {
	for _, d := range r.For([]string{series}) {
		if !d.Matches(series) {
			continue
		}
		if d.Devices == "" {
			return d, nil
		}
		if selected, err := selects(d.Devices); err != nil {
			return Declaration{}, fmt.Errorf("select the devices of sensor %q: %w", d.Sensor, err)
		} else if selected {
			return d, nil
		}
	}
	return Declaration{}, nil
}

// UnitOf returns the unit of a series, or "" if it depends on the device. The list is that of For.
func UnitOf(list []Declaration, series string) (unit string) {
	for i := range list {
		d := &list[i]
		switch {
		case !d.Matches(series):
		case d.Unit == "" || unit != "" && d.Unit != unit:
			return ""
		case d.Devices == "":
			return d.Unit
		default:
			unit = d.Unit
		}
	}
	return ""
}
