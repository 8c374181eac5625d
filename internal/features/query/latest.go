package query

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// headerWithout names known devices that an answer has nothing of.
const headerWithout = "Sluice-Devices-Without-Readings"

func (s *routes) latestRoutes() {
	ok := httpapi.JSONResponse[v1.DeviceReadingList](s.Server, "The latest reading of each sensor by device time, ordered by device and sensor")
	ok.Headers = map[string]*huma.Param{headerWithout: {Description: "requested devices that exist but have no matching readings", Schema: &huma.Schema{Type: huma.TypeString}}}
	ok.Content["text/csv"] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}, Example: csvDevice + csvHeader + "pump-7,2026-01-23T15:24:46.123456Z,temperature,21.52,0.13,0\n"}
	include := httpapi.QueryParam("include", "text returns text states in readings instead of states, and adds the CSV columns text and status", httpapi.StringSchema())
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "latest", Method: http.MethodGet, Path: "/api/v1/latest", Summary: "Get the latest readings of multiple devices; limit counts devices",
		Parameters: slices.Concat(selectionParams(), []*huma.Param{sensorsParam(), include},
			httpapi.PageParams(v1.ReadingsLimitMax), []*huma.Param{httpapi.AfterWriteParam(), formatParam()}),
		Responses: map[string]*huma.Response{"200": ok},
	}, s.getLatest)
}

func (s *routes) getLatest(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	sel := parseSelection(p)
	sensors := p.Sensors()
	limit := p.Limit(v1.ReadingsLimitMax)
	after := ""
	if c := p.Query.Get("cursor"); c != "" {
		var err error
		if after, err = httpapi.DecodeDeviceCursor(c); err != nil {
			p.Problemf("%v", err)
		}
	}
	asCSV, include := parseWantsCSV(p, r.Header), p.Include(telemetry.QualityText)
	release, err := s.BeginRead(r.Context(), p, "")
	if err != nil {
		return err
	}
	defer release()
	devices, missing, next, err := s.latest(r.Context(), sel, after, limit)
	if err != nil {
		return err
	}
	l := latestOf(devices, sensors, include)
	sayUnknown(w, missing)
	if sel.ids != nil {
		sayDevices(w, headerWithout, l.without())
	}
	sendRows(w, r, next, asCSV, func() error { return writeDeviceCSV(w, l.parts, include) }, func() error { return l.write(w, missing, next) })
	return nil
}

// latestRows is a page of latest values.
type latestRows struct {
	parts  []deviceRows[store.Point]
	states []v1.DeviceReading // the text states, unless they are included in parts
	// meanings has further JSON members of the rows that have a condition or a unit.
	meanings map[scan.Ref][]byte
}

func latestOf(devices []v1.Device, sensors []string, include telemetry.Quality) *latestRows {
	l := &latestRows{parts: make([]deviceRows[store.Point], len(devices)), meanings: map[scan.Ref][]byte{}}
	for i := range devices {
		part := &l.parts[i]
		part.device = devices[i].ID
		all, wanted := devices[i].AllLatest(), sensors
		if slices.ContainsFunc(all, func(r v1.Reading) bool { return interpret.Base(r.Sensor) != r.Sensor }) {
			wanted = resolveSensors(sensors, latestNames(all))
		}
		for _, r := range all {
			switch {
			case len(sensors) > 0 && !slices.Contains(wanted, r.Sensor):
			case r.Text != nil && include == 0:
				l.states = append(l.states, v1.DeviceReading{DeviceID: part.device, Reading: r})
			default:
				part.rows = append(part.rows, pointOf(&r))
				l.addMeaning(part.device, &r)
			}
		}
	}
	return l
}

func (l *latestRows) addMeaning(device string, r *v1.Reading) {
	var members []byte
	if r.Condition != "" {
		members = append(append(members, `,"condition":`...), quoteJSON(r.Condition)...)
	}
	if r.Unit != "" {
		members = append(append(members, `,"unit":`...), quoteJSON(r.Unit)...)
	}
	if members != nil {
		l.meanings[scan.Ref{Device: device, Sensor: r.Sensor}] = members
	}
}

// without lists the devices that have no rows.
func (l *latestRows) without() (ids []string) {
	for _, part := range l.parts {
		if len(part.rows) == 0 {
			ids = append(ids, part.device)
		}
	}
	return ids
}

// write writes a DeviceReadingList.
func (l *latestRows) write(w io.Writer, unknown []string, next string) error {
	r := newRowWriter(w, quoteJSON)
	r.members = l.meanings
	r.deviceReadings(l.parts)
	before := `],"states":[`
	for i := range l.states {
		text, err := json.Marshal(&l.states[i])
		if err != nil {
			return err
		}
		r.buf, before = append(append(r.buf, before...), text...), ","
		if r.flush(httpapi.RowsBufferBytes); r.err != nil {
			return r.err
		}
	}
	return r.end(unknown, next)
}

// pointOf is the inverse of ReadingOf.
func pointOf(r *v1.Reading) store.Point {
	key, value := telemetry.Key{Sensor: r.Sensor, Status: r.Status}, float64(r.Value)
	if r.Text != nil {
		key.IsText = true
		key.Text = *r.Text
		value = 1
	}
	return store.Point{Time: int64(r.Time), Sensor: key.String(), Value: value, Score: r.Score, Quality: r.Quality}
}
