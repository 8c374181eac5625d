package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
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
		queryParam("devices", "comma-separated device ids", stringSchema()),
		queryParam("where", `filter expression used instead of devices, such as attributes.model = "x1" and last_seen > -1h; omit both to select all devices`, stringSchema()),
	}
}

func (p *params) selection() selection {
	now := time.Now()
	sel := selection{where: p.query.Get("where"), now: clock.Micros(now)}
	if p.query.Has("where") {
		if _, err := filter.Parse(sel.where, now); err != nil {
			p.problem("%v", err)
		}
	}
	if !p.query.Has("devices") {
		return sel
	}
	if p.query.Has("where") {
		p.problem(`devices and where are mutually exclusive: use where=id in ("a", "b") and ...`)
	}
	sel.ids = strings.Split(p.query.Get("devices"), ",")
	for i, id := range sel.ids {
		if sel.ids[i] = strings.TrimSpace(id); !telemetry.ValidDeviceID(sel.ids[i]) {
			p.problem("invalid device id %q in devices: %s", id, deviceRule)
		}
	}
	slices.Sort(sel.ids)
	if sel.ids = slices.Compact(sel.ids); len(sel.ids) > v1.DevicesMax {
		p.problem("devices lists %d ids: at most %d are allowed per request", len(sel.ids), v1.DevicesMax)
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
func (s *Server) sayNobody(ctx context.Context, w http.ResponseWriter, device string) {
	if _, err := s.backend.Reader.Device(ctx, device); errors.Is(err, v1.ErrNotFound) {
		sayUnknown(w, []string{device})
	}
}

// latest asks for devices behind after with their latest readings; missing are those of the
// named ones up to the end of the page that are not known.
func (s *Server) latest(ctx context.Context, sel selection, after string, limit int) (found []v1.Device, missing []string, next string, err error) {
	q := DeviceQuery{After: after, Limit: limit + 1, Where: sel.where, Now: sel.now, Latest: true}
	if sel.ids == nil {
		found, err = s.backend.Reader.Devices(ctx, q)
		found, next = page(found, limit, func(d *v1.Device) string { return encodeDeviceCursor(d.ID) })
		return found, nil, next, err
	}
	ids := slices.DeleteFunc(slices.Clone(sel.ids), func(id string) bool { return id <= after })
	if q.IDs, next = page(ids, limit, func(id *string) string { return encodeDeviceCursor(*id) }); len(q.IDs) == 0 {
		return nil, nil, "", nil
	}
	found, err = s.backend.Reader.Devices(ctx, q)
	return found, unknown(q.IDs, found), next, err
}
