package query

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

const (
	// exportAttributesMax bounds the attribute columns, which are repeated in every row.
	exportAttributesMax = 256
	// exportCandidatesMax bounds the attribute names that are counted to choose the columns.
	exportCandidatesMax = 1 << 16
	// otherAttributes is the column for the attributes that have no column of their own.
	otherAttributes = "other_attributes"
)

// attributes returns the attribute columns, and whether the last is otherAttributes. It refuses named devices and attributes
// that do not exist.
func (e *exportScan) attributes(ctx context.Context, p *httpapi.Params) (names []string, overflow bool, err error) {
	if p.Query.Has("attributes") {
		names, err = e.namedAttributes(ctx, p.Query.Get("attributes"))
		return names, false, err
	}
	uses := attributeUses{}
	err = e.eachAttributeName(ctx, uses.add)
	names, overflow = uses.columns()
	return names, overflow, err
}

func (e *exportScan) namedAttributes(ctx context.Context, list string) ([]string, error) {
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	if len(names) > exportAttributesMax {
		return nil, httpapi.Invalidf("attributes has %d names: the maximum is %d", len(names), exportAttributesMax)
	}
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	e.stream.Attributes = names
	missing, devices := slices.Clone(names), 0
	err := e.eachAttributeName(ctx, func(found []string, n int) {
		devices += n
		missing = slices.DeleteFunc(missing, func(name string) bool { return slices.Contains(found, name) })
	})
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 && devices > 0 {
		return nil, httpapi.Invalidf("no selected device has the attribute %q", missing[0])
	}
	return names, nil
}

// eachAttributeName visits the attribute names of the selected devices, and refuses unknown ones.
func (e *exportScan) eachAttributeName(ctx context.Context, visit func(names []string, devices int)) error {
	if e.sel.ids != nil {
		if err := e.devices(ctx, func([]v1.Device) error { return nil }); err != nil {
			return err
		}
	}
	return e.read(ctx, func() error { return e.stream.EachAttributeName(ctx, visit) })
}

// attributeUses weighs attribute names. Each device divides one vote among its attributes, so that a device with many
// does not displace those of the others.
type attributeUses map[string]float64

func (u attributeUses) add(names []string, devices int) {
	for _, name := range names {
		u[name] += float64(devices) / float64(len(names))
	}
	if len(u) > exportCandidatesMax {
		for _, name := range u.ranked()[exportCandidatesMax/2:] {
			delete(u, name)
		}
	}
}

func (u attributeUses) ranked() []string {
	return slices.SortedFunc(maps.Keys(u), func(a, b string) int { return cmp.Or(cmp.Compare(u[b], u[a]), strings.Compare(a, b)) })
}

// columns returns all names if they fit. Otherwise, names of equal weight either all get a column, or none does.
func (u attributeUses) columns() (names []string, overflow bool) {
	if len(u) <= exportAttributesMax {
		return slices.Sorted(maps.Keys(u)), false
	}
	names = u.ranked()
	cutoff := u[names[exportAttributesMax]]
	names = slices.DeleteFunc(names, func(name string) bool { return u[name] <= cutoff || name == otherAttributes })
	slices.Sort(names)
	return append(names, otherAttributes), true
}

// overflowExport fills the column otherAttributes with a JSON object.
type overflowExport struct {
	exportWriter
	columns []string // the other attribute columns, sorted
}

func (e overflowExport) Write(d *v1.Device, points []store.Point) error {
	own, others := map[string]string{}, map[string]string{}
	for name, value := range d.Attributes {
		if _, ok := slices.BinarySearch(e.columns, name); ok {
			own[name] = value
		} else {
			others[name] = value
		}
	}
	if len(others) > 0 {
		object, _ := json.Marshal(others) // strings always encode
		own[otherAttributes] = string(object)
	}
	return e.exportWriter.Write(&v1.Device{ID: d.ID, Attributes: own}, points)
}
