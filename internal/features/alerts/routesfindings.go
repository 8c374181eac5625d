package alerts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/bom"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	findingsBodyBytesMax = 2 << 20 // that many with the longest texts
	causeBytesMax        = 200
	sensorBytesMax       = 128
	findingAheadMax      = 10 * time.Minute // as for readings
	findingExample       = `{"source":"my-model","device_id":"pump-7","opened":"2026-01-23T15:24:46Z","severity":70}`
)

func (s *routes) findingRoutes() {
	one := s.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[v1.Finding](), true, "Finding")
	// Findings are data, like telemetry. As acts of an operator, those of one day would push all others out of the audit log.
	s.RegisterPlain(rbac.Telemetry, huma.Operation{
		OperationID: "post-findings", Method: http.MethodPost, Path: "/api/v1/anomalies", Summary: "Report anomalies found by an external detector",
		Description: "Accepts up to 1,000 findings, each identified by source, device, sensor and opened. Post a finding again to raise its severity, or with closed to close it. " +
			"Requests are idempotent, so resend all findings after a 503. Returns 422 if all are rejected.",
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: &huma.Schema{OneOf: []*huma.Schema{one, {Type: huma.TypeArray, Items: one}}}}}},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.FindingResults](s.Server, "Stored durably on a quorum of replicas")},
	}, s.postFindings)
}

func (s *routes) postFindings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	body, err := s.findingsBody(r)
	if err != nil {
		return err
	}
	list, err := readFindings(body, clock.Wall(time.Now()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), fleet.AttributesTimeout)
	defer cancel()
	results, err := s.service.PostFindings(ctx, list)
	if err != nil {
		return err
	}
	if len(results) > 0 && !slices.ContainsFunc(results, func(f v1.FindingResult) bool { return f.Outcome != v1.FindingRefused }) {
		return httpapi.Problemf(http.StatusUnprocessableEntity, "no findings were accepted; finding 1: %s", results[0].Reason)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = httpapi.MarshalBody(w, v1.FindingResults{Findings: httpapi.NotNil(results)}) // the client is gone if this fails
	return nil
}

func (s *routes) findingsBody(r *http.Request) ([]byte, error) {
	plain, done, err := httpingest.Decompress(r)
	if err != nil {
		return nil, err
	}
	defer done()
	body, err := io.ReadAll(io.LimitReader(plain, findingsBodyBytesMax+1))
	if len(body) > findingsBodyBytesMax {
		return nil, httpapi.Problemf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes: send the findings in several requests", findingsBodyBytesMax)
	}
	return bom.UTF8(body), s.BodyError(err)
}

// readFindings reads an array, or objects one after the other. One mistake refuses all.
func readFindings(body []byte, now time.Time) (list []telemetry.Anomaly, err error) {
	body = bytes.TrimSpace(body)
	in := json.NewDecoder(bytes.NewReader(body))
	in.DisallowUnknownFields()
	array := bytes.HasPrefix(body, []byte("["))
	if array {
		_, _ = in.Token() // it is there
	}
	for in.More() && in.InputOffset() < int64(len(body)) { // More is also true at the end of an unclosed array
		if len(list) == v1.FindingsMax {
			return nil, httpapi.Problemf(http.StatusRequestEntityTooLarge, "more than %d findings: send them in several requests", v1.FindingsMax)
		}
		var f v1.Finding
		if err = in.Decode(&f); err != nil {
			err = findingSyntax(err)
		} else {
			err = checkFinding(&f, now)
		}
		if err != nil {
			return nil, httpapi.Invalidf("no findings were accepted; finding %d: %v", len(list)+1, err)
		}
		list = append(list, findingAnomaly(&f))
	}
	if rest := string(bytes.TrimSpace(body[in.InputOffset():])); array && rest != "]" || !array && (rest != "" || list == nil) {
		return nil, httpapi.Invalidf("request body must be a finding or an array of findings: send %s", findingExample)
	}
	return list, nil
}

// findingSyntax says without the words of Go what is wrong.
func findingSyntax(err error) error {
	var kind *json.UnmarshalTypeError
	name, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
	switch {
	case unknown:
		return fmt.Errorf("unknown field %.60s: use source, device_id, sensor, opened, closed, severity, cause, value, expected, low and high", name)
	case errors.As(err, &kind):
		return fmt.Errorf("%s cannot be a JSON %.40s: send %s", cmp.Or(kind.Field, "it"), kind.Value, findingExample)
	case errors.As(err, new(*json.SyntaxError)), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("invalid JSON (%w); note that NaN and Infinity are not allowed: send %s", err, findingExample)
	}
	return fmt.Errorf("%.300s", err.Error())
}

func checkFinding(f *v1.Finding, now time.Time) error {
	line := func(text string, most int) bool {
		return len(text) <= most && !strings.ContainsFunc(text, unicode.IsControl)
	}
	latest := v1.Time(now.Add(findingAheadMax).UnixMicro())
	switch {
	case !telemetry.ValidSource(f.Source) || strings.EqualFold(f.Source, telemetry.OwnSource):
		return fmt.Errorf("invalid source %.80q: use up to %d letters, digits, dots, hyphens and underscores; %q is reserved", f.Source, telemetry.SourceBytesMax, telemetry.OwnSource)
	case !telemetry.ValidDeviceID(f.DeviceID):
		return fmt.Errorf("invalid device_id %.140q: use the id of a device", f.DeviceID)
	case !line(f.Sensor, sensorBytesMax):
		return fmt.Errorf("sensor exceeds %d bytes or contains control characters: use a sensor name, or omit it", sensorBytesMax)
	case !line(f.Cause, causeBytesMax):
		return fmt.Errorf("cause exceeds %d bytes or contains control characters: use one short line", causeBytesMax)
	case f.Opened == nil:
		return errors.New("opened is required to detect duplicates: use the time of the reading")
	case *f.Opened <= 0 || *f.Opened > latest:
		return fmt.Errorf("opened is %v, before 1970 or more than %v in the future: check its unit and time zone", f.Opened, findingAheadMax)
	case f.Closed != nil && (*f.Closed < *f.Opened || *f.Closed > latest):
		return fmt.Errorf("closed is %v, before opened or more than %v in the future: use the time the anomaly ended, or omit it", f.Closed, findingAheadMax)
	case f.Severity == nil || *f.Severity < 0 || *f.Severity > 100:
		return errors.New("severity is missing or outside 0 to 100: scale your score so that 50 is a warning and 75 is critical")
	case f.Low != nil && f.High != nil && *f.Low > *f.High:
		return errors.New("low is above high: they must be the bounds of the expected band")
	}
	return nil
}

// findingAnomaly is a finding that has been checked.
func findingAnomaly(f *v1.Finding) telemetry.Anomaly {
	a := telemetry.Anomaly{
		ID: telemetry.FindingID(f.Source, f.DeviceID, f.Sensor, int64(*f.Opened)), Device: f.DeviceID, Sensor: f.Sensor, Opened: int64(*f.Opened),
		Severity: *f.Severity, Cause: cmp.Or(f.Cause, "finding"),
		Value: telemetry.OrNaN(f.Value), Expected: telemetry.OrNaN(f.Expected), Low: telemetry.OrNaN(f.Low), High: telemetry.OrNaN(f.High),
	}
	if f.Closed != nil {
		a.Closed = int64(*f.Closed)
	}
	return a
}

func parseSource(p *httpapi.Params) string {
	source := p.Query.Get("source")
	if source != "" && !telemetry.ValidSource(source) {
		p.Problemf("invalid source %.80q: use the name of an external detector, or %s", source, telemetry.OwnSource)
	}
	return source
}
