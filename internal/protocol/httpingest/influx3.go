package httpingest

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strconv"

	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/reply"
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
			v.s.answerInflux(w, r, reply.Counts{}, nil, err, influxAnswer1)
			return nil
		}
		defer release()
		check = func(body io.Reader, parse func(io.Reader) *influx.Reader) (whole io.Reader, err error) {
			whole, rejected, err = v.parseAll(body, parse)
			return whole, err
		}
	}
	counts, reader, err := v.s.publishPoints(w, r, p, p.query.Get("db"), cmp.Or(p.query.Get("precision"), "auto"), check)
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
	size := v.s.cfg.WholeBytesMax
	if r.ContentLength >= 0 && r.Header.Get("Content-Encoding") == "" {
		size = min(size, r.ContentLength)
	}
	ctx, cancel := context.WithTimeout(r.Context(), v.s.cfg.CommitTimeout)
	defer cancel()
	if v.memory.Acquire(ctx, size) != nil {
		return nil, ErrBusy
	}
	return func() { v.memory.Release(size) }, nil
}

// parseAll reads a body, and returns it again if all of its lines are points.
func (v *influx3) parseAll(body io.Reader, parse func(io.Reader) *influx.Reader) (io.Reader, []influx.Rejection, error) {
	var whole bytes.Buffer
	reader := parse(io.TeeReader(newCappedReader(body, v.s.cfg.WholeBytesMax), &whole))
	var payload []byte
	var err error
	for line := 0; err != io.EOF; {
		if payload, line, err = reader.Next(payload[:0]); err != nil && err != io.EOF {
			return nil, nil, BodyError(err, line, v.s.cfg.ProgressTimeout)
		}
	}
	if rejected, n := reader.Rejected(); n > 0 {
		return nil, rejected, reply.Invalidf("parsing failed for write_lp endpoint: nothing is stored, because accept_partial is false; line %d: %s", rejected[0].Line, rejected[0].Reason)
	}
	return &whole, nil, nil
}
