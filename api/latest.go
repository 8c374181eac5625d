package api

import (
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/store"
)

// headerWithout names known devices that an answer has nothing of.
const headerWithout = "Sluice-Devices-Without-Readings"

func (s *Server) latestRoutes(mux *http.ServeMux) {
	ok := jsonResponse[DeviceReadingList](s, "The latest reading of each sensor by device time, ordered by device and sensor")
	ok.Headers = map[string]*huma.Param{headerWithout: {Description: "requested devices that exist but have no matching readings", Schema: &huma.Schema{Type: huma.TypeString}}}
	ok.Content["text/csv"] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}, Example: csvDevice + csvHeader + "pump-7,2026-01-23T15:24:46.123456Z,temperature,21.52,0.13,0\n"}
	s.plain(mux, auth.Viewer, huma.Operation{
		OperationID: "latest", Method: http.MethodGet, Path: "/api/v1/latest", Summary: "Get the latest readings of multiple devices; limit counts devices",
		Parameters: slices.Concat(selectionParams(), []*huma.Param{sensorsParam()},
			pageParams(ReadingsLimitMax), []*huma.Param{afterWriteParam(), formatParam()}),
		Responses: map[string]*huma.Response{"200": ok},
	}, s.getLatest)
}

func (s *Server) getLatest(w http.ResponseWriter, r *http.Request, p *params) error {
	sel, sensors, limit, after := p.selection(), p.sensors(), p.limit(ReadingsLimitMax), ""
	if c := p.query.Get("cursor"); c != "" {
		var err error
		if after, err = decodeDeviceCursor(c); err != nil {
			p.problem("%v", err)
		}
	}
	asCSV := p.wantsCSV(r.Header)
	release, err := s.beginRead(r.Context(), p, "")
	if err != nil {
		return err
	}
	defer release()
	devices, missing, next, err := s.latest(r.Context(), sel, after, limit)
	if err != nil {
		return err
	}
	parts := make([]deviceRows[store.Point], len(devices))
	var without []string
	for i := range devices {
		parts[i].device = devices[i].ID
		for _, l := range devices[i].Latest {
			if len(sensors) == 0 || slices.Contains(sensors, l.Sensor) {
				parts[i].rows = append(parts[i].rows, store.Point{Time: int64(l.Time), Sensor: l.Sensor, Value: float64(l.Value), Score: l.Score, Quality: l.Quality})
			}
		}
		if len(parts[i].rows) == 0 && sel.ids != nil {
			without = append(without, devices[i].ID)
		}
	}
	sayUnknown(w, missing)
	sayDevices(w, headerWithout, without)
	sendRows(w, r, next, asCSV, func() error { return writeDeviceCSV(w, parts) }, func() error { return writeDeviceReadings(w, parts, missing, next) })
	return nil
}
