package query

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

const (

	// headerUnknown names devices that a question names and nobody knows, for answers in CSV.
	headerUnknown = "Sluice-Unknown-Devices"
	// unknownNamed bounds that header, which proxies limit; JSON names all.
	unknownNamed = 20
)

// selection is the devices that a question is about: those it names, or those that an
// expression selects.
type selection struct {
	ids   []string // ascending, each once
	where string
	now   int64 // microseconds, what times before now in where refer to
}

func selectionParams() []*huma.Param {
	return []*huma.Param{
		httpapi.QueryParam("devices", "comma-separated device ids", httpapi.StringSchema()),
		httpapi.QueryParam("where", `filter expression used instead of devices, such as attributes.model = "x1" and last_seen > -1h; omit both to select all devices`, httpapi.StringSchema()),
	}
}

func parseSelection(p *httpapi.Params) selection {
	now := time.Now()
	sel := selection{where: p.Query.Get("where"), now: clock.Micros(now)}
	if p.Query.Has("where") {
		if _, err := filter.Parse(sel.where, now); err != nil {
			p.Problemf("%v", err)
		}
	}
	if !p.Query.Has("devices") {
		return sel
	}
	if p.Query.Has("where") {
		p.Problemf(`devices and where are mutually exclusive: use where=id in ("a", "b") and ...`)
	}
	sel.ids = strings.Split(p.Query.Get("devices"), ",")
	for i, id := range sel.ids {
		if sel.ids[i] = strings.TrimSpace(id); !telemetry.ValidDeviceID(sel.ids[i]) {
			p.Problemf("invalid device id %q in devices: %s", id, httpapi.DeviceRule)
		}
	}
	slices.Sort(sel.ids)
	if sel.ids = slices.Compact(sel.ids); len(sel.ids) > v1.DevicesMax {
		p.Problemf("devices lists %d ids: at most %d are allowed per request", len(sel.ids), v1.DevicesMax)
	}
	return sel
}

// unknown lists those of some devices that are not among the known ones; both are ascending.
func unknown(ids []string, known []v1.Device) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		_, ok := slices.BinarySearchFunc(known, id, func(d v1.Device, id string) int { return strings.Compare(d.ID, id) })
		return ok
	})
}

// sayUnknown sets the header that names unknown devices.
func sayUnknown(w http.ResponseWriter, ids []string) { sayDevices(w, headerUnknown, ids) }

func sayDevices(w http.ResponseWriter, header string, ids []string) {
	if len(ids) > unknownNamed {
		ids = append(slices.Clone(ids[:unknownNamed]), "...")
	}
	if len(ids) > 0 {
		w.Header().Set(header, strings.Join(ids, ", "))
	}
}

// sayNobody does the same for the device of an answer without rows, if it is not known.
func (s *routes) sayNobody(ctx context.Context, w http.ResponseWriter, device string) {
	if _, err := s.Fleet.Device(ctx, device); errors.Is(err, v1.ErrNotFound) {
		sayUnknown(w, []string{device})
	}
}

// latest asks for devices behind after with their latest readings; missing are those of the
// named ones up to the end of the page that are not known.
func (s *routes) latest(ctx context.Context, sel selection, after string, limit int) (found []v1.Device, missing []string, next string, err error) {
	q := fleet.DeviceQuery{After: after, Limit: limit + 1, Where: sel.where, Now: sel.now, Latest: true}
	if sel.ids == nil {
		found, err = s.Fleet.Devices(ctx, q)
		found, next = httpapi.CutPage(found, limit, func(d *v1.Device) string { return httpapi.EncodeDeviceCursor(d.ID) })
		return found, nil, next, err
	}
	ids := slices.DeleteFunc(slices.Clone(sel.ids), func(id string) bool { return id <= after })
	if q.IDs, next = httpapi.CutPage(ids, limit, func(id *string) string { return httpapi.EncodeDeviceCursor(*id) }); len(q.IDs) == 0 {
		return nil, nil, "", nil
	}
	found, err = s.Fleet.Devices(ctx, q)
	return found, unknown(q.IDs, found), next, err
}
