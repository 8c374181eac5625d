package api

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/telemetry/influx"
)

// influx3 serves POST /api/v3/write_lp.
type influx3 struct {
	s      *Server
	memory *semaphore.Weighted // of the bodies that are checked as a whole
}

// influx3Error is an error as the clients of InfluxDB 3 read it.
type influx3Error struct {
	Error string        `json:"error"`
	Data  []influx3Line `json:"data,omitempty"`
}

type influx3Line struct {
	Number  int    `json:"line_number"`
	Message string `json:"error_message"`
}

func (s *Server) influx3Route(mux *http.ServeMux, unused []*huma.Param) {
	const path = "/api/v3/write_lp"
	v3 := &influx3{s: s, memory: semaphore.NewWeighted(2 * s.cfg.BodyBytesMax)}
	s.forms["POST "+path] = influxAnswer1
	s.plain(mux, auth.Telemetry, huma.Operation{
		OperationID: "influx-write-3", Method: http.MethodPost, Path: path, Summary: "Write points (InfluxDB 3 API)",
		Description: "Returns 204 when all points are durable. A 400 response lists the invalid lines; all other lines are durable unless accept_partial is false. After a 503, resend the same body: duplicates are detected.",
		Parameters: append(append(unused,
			queryParam("db", "device id for points without a device tag", stringSchema()),
			queryParam("precision", "timestamp precision: auto, second, millisecond, microsecond or nanosecond", &huma.Schema{Type: huma.TypeString, Default: "auto"}),
			queryParam("accept_partial", "if false, store nothing when any line is invalid", &huma.Schema{Type: huma.TypeBoolean, Default: true}),
			&huma.Param{Name: "Idempotency-Key", In: "header", Description: "deduplicates retries of points without a timestamp", Schema: stringSchema()}), seriesParams()...),
		RequestBody: &huma.RequestBody{Description: "InfluxDB line protocol; gzip and zstd are supported", Content: map[string]*huma.MediaType{"text/plain": {}}},
		Responses:   map[string]*huma.Response{"204": {Description: "All points are durable"}},
	}, v3.post)
}

func (v *influx3) post(w http.ResponseWriter, r *http.Request, p *params) error {
	partial, err := strconv.ParseBool(cmp.Or(p.query.Get("accept_partial"), "true"))
	if err != nil {
		p.problem("invalid accept_partial %q: use true or false", p.query.Get("accept_partial"))
	}
	var check influxCheck
	var rejected []influx.Rejection
	if !partial && err == nil {
		release, err := v.reserve(r)
		if err != nil {
			v.s.answerInflux(w, r, Counts{}, nil, err, influxAnswer1)
			return nil
		}
		defer release()
		check = func(body io.Reader, parse func(io.Reader) *influx.Reader) (whole io.Reader, err error) {
			whole, rejected, err = v.parseAll(body, parse)
			return whole, err
		}
	}
	counts, reader, err := v.s.publishPoints(r, p, p.query.Get("db"), cmp.Or(p.query.Get("precision"), "auto"), check)
	v.s.answerInflux(w, r, counts, reader, err, func(status int, message string) any {
		if err == nil && status == http.StatusBadRequest { // clients look for these words
			rejected, _ = reader.Rejected()
			message = "partial write of line protocol occurred: " + message
		}
		out := influx3Error{Error: message}
		for _, line := range rejected {
			out.Data = append(out.Data, influx3Line{line.Line, line.Reason})
		}
		return out
	})
	return nil
}

// reserve waits for the memory that the body of a request may take.
func (v *influx3) reserve(r *http.Request) (release func(), err error) {
	size := v.s.cfg.BodyBytesMax
	if r.ContentLength >= 0 && r.Header.Get("Content-Encoding") == "" {
		size = min(size, r.ContentLength)
	}
	ctx, cancel := context.WithTimeout(r.Context(), v.s.cfg.CommitTimeout)
	defer cancel()
	if v.memory.Acquire(ctx, size) != nil {
		return nil, &UnavailableError{Reason: "too many concurrent requests"}
	}
	return func() { v.memory.Release(size) }, nil
}

// parseAll reads a body, and returns it again if all of its lines are points.
func (v *influx3) parseAll(body io.Reader, parse func(io.Reader) *influx.Reader) (io.Reader, []influx.Rejection, error) {
	var whole bytes.Buffer
	reader := parse(io.TeeReader(body, &whole))
	var payload []byte
	var err error
	for line := 0; err != io.EOF; {
		if payload, line, err = reader.Next(payload[:0]); err != nil && err != io.EOF {
			return nil, nil, v.s.bodyError(err, line)
		}
	}
	if rejected, n := reader.Rejected(); n > 0 {
		return nil, rejected, invalid("parsing failed for write_lp endpoint: nothing is stored, because accept_partial is false; line %d: %s", rejected[0].Line, rejected[0].Reason)
	}
	return &whole, nil, nil
}
