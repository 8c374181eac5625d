package httpingest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/telemetry/influx"
)

// influxVersion is the one whose protocol is spoken; clients look for it to know what they may send.
const influxVersion = "1.8.10"

// influxLinesShown bounds the lines that an answer names.
const influxLinesShown = 20

// ErrorForm writes errors as the clients of one version read them.
type ErrorForm func(status int, message string) any

func influxAnswer1(_ int, message string) any {
	return struct {
		Error string `json:"error"`
	}{message}
}

func influxAnswer2(status int, message string) any {
	code := "internal error"
	switch {
	case status == http.StatusServiceUnavailable:
		code = "unavailable"
	case status == http.StatusRequestEntityTooLarge:
		code = "request too large"
	case status == http.StatusUnauthorized:
		code = "unauthorized"
	case status == http.StatusForbidden:
		code = "forbidden"
	case status < http.StatusInternalServerError:
		code = "invalid"
	}
	return struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}{code, message}
}

// postInflux answers all by itself, because its clients read no problems.
func (s *Server) postInflux(databaseParam string, answer ErrorForm) handler {
	return func(w http.ResponseWriter, r *http.Request, p *params) error {
		counts, reader, err := s.publishPoints(w, r, p, p.query.Get(databaseParam), p.query.Get("precision"), nil)
		s.answerInflux(w, r, counts, reader, err, answer)
		return nil
	}
}

func influxProbe(status int, body any) handler {
	return func(w http.ResponseWriter, _ *http.Request, p *params) error {
		if p.query.Get("verbose") == "true" {
			WriteInflux(w, http.StatusOK, map[string]string{"version": influxVersion})
		} else {
			WriteInflux(w, status, body)
		}
		return nil
	}
}

func (s *Server) answerInflux(w http.ResponseWriter, r *http.Request, counts reply.Counts, reader *influx.Reader, err error, answer ErrorForm) {
	status, message := http.StatusNoContent, ""
	if verdict := verdict(&counts); err != nil || verdict == http.StatusServiceUnavailable || verdict == http.StatusTooManyRequests {
		problem := retryable(s.backend.Problem(r.Context(), s.answer(r.Context(), w, counts, err)))
		maps.Copy(w.Header(), problem.GetHeaders())
		status, message = problem.Status, problem.Detail
	} else {
		if counts.Token != "" && len(counts.Token) <= tokenHeaderMax {
			w.Header().Set(headerWriteToken, counts.Token)
		}
		if message = partialWrite(reader, &counts); message != "" {
			status = http.StatusBadRequest
		}
		warnExpired(w.Header(), &counts)
		if n := len(counts.Warnings); n > 0 {
			addWarning(w.Header(), fmt.Sprintf("%d payloads, the first starting at line %d: %s", n, counts.Warnings[0].Line, counts.Warnings[0].Reason))
		}
	}
	if message == "" {
		WriteInflux(w, status, nil)
		return
	}
	WriteInflux(w, status, answer(status, message))
}

// influxCheck reads a body before anything of it is published, and returns it again. parse makes a reader of its points.
type influxCheck func(body io.Reader, parse func(io.Reader) *influx.Reader) (io.Reader, error)

// publishPoints publishes the body of a request; check may be nil.
func (s *Server) publishPoints(w http.ResponseWriter, r *http.Request, p *params, database, unit string, check influxCheck) (reply.Counts, *influx.Reader, error) {
	precision, err := influx.ParsePrecision(unit)
	if err != nil {
		p.problem("%v", err)
	}
	key, keyErr := s.scopedKey(r)
	if err := errors.Join(p.err(), keyErr); err != nil {
		return reply.Counts{}, nil, err
	}
	if r.ContentLength > s.cfg.BodyBytesMax {
		return reply.Counts{}, nil, bodyTooLong(s.cfg.BodyBytesMax)
	}
	raw, release, err := Decompress(r)
	if err != nil {
		return reply.Counts{}, nil, err
	}
	defer release()
	if database == "" {
		database = "influxdb"
	}
	body := newCappedReader(raw, s.cfg.BodyBytesMax)
	defer func() { s.metrics.Received(body.n) }()
	rule, warn := s.seriesRule(r, p, database, influx.DeviceTags())
	defer warn(w.Header())
	parse := func(from io.Reader) *influx.Reader {
		return influx.NewReader(from, rule, precision)
	}
	var points io.Reader = body
	if check != nil {
		if points, err = check(body, parse); err != nil {
			return reply.Counts{}, nil, err
		}
	}
	reader := parse(points)
	var source splitter = payloads(reader.Next)
	if s.cfg.AcceptsDecoded && key == "" { // with a key, the payloads identify a repeat
		source = decodingSplitter{source, reader.NextMessages}
	}
	counts, err := s.publish(r, source, key)
	return counts, reader, err
}

// partialWrite names the lines that were not stored, "" for none. Clients look for its first words.
func partialWrite(reader *influx.Reader, c *reply.Counts) string {
	rejected, dropped := reader.Rejected()
	dropped += c.Quarantined + c.Refused
	if dropped == 0 {
		return ""
	}
	var parts []string
	for _, line := range rejected {
		parts = append(parts, fmt.Sprintf("line %d: %s", line.Line, line.Reason))
	}
	for _, e := range c.Errors {
		parts = append(parts, fmt.Sprintf("starting at line %d: %s", e.Line, e.Reason))
	}
	if len(parts) > influxLinesShown {
		parts = append(parts[:influxLinesShown], "and more")
	}
	return fmt.Sprintf("partial write: %s dropped=%d", strings.Join(parts, "; "), dropped)
}

func (s *Server) influxQuery(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(w, r.Body, s.cfg.FormBytesMax)
	if err := r.ParseForm(); err != nil {
		return reply.Invalidf("invalid form: %v", err)
	}
	type result struct {
		ID     int    `json:"statement_id"`
		Series any    `json:"series,omitempty"`
		Error  string `json:"error,omitempty"`
	}
	results := []result{}
	for statement := range strings.SplitSeq(r.Form.Get("q"), ";") {
		words := strings.Fields(strings.ToUpper(statement))
		if len(words) == 0 {
			continue
		}
		one := result{ID: len(results)}
		switch head := strings.Join(words[:min(2, len(words))], " "); head {
		case "CREATE DATABASE", "CREATE RETENTION", "ALTER RETENTION":
		case "SHOW DATABASES":
			one.Series = []any{map[string]any{"name": "databases", "columns": []string{"name"}}}
		default:
			one.Error = fmt.Sprintf("%s is not supported: query readings at /api/v1/devices, see /openapi.json", head)
		}
		results = append(results, one)
	}
	if len(results) == 0 {
		return reply.Invalidf("missing required parameter \"q\"")
	}
	WriteInflux(w, http.StatusOK, map[string]any{"results": results})
	return nil
}

// WriteInflux answers a client of InfluxDB; body nil is none.
func WriteInflux(w http.ResponseWriter, status int, body any) {
	w.Header().Set("X-Influxdb-Version", influxVersion)
	w.Header().Set("X-Influxdb-Build", "Sluice")
	if body == nil {
		w.WriteHeader(status)
		return
	}
	writeJSON(w, status, body)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body) // the client is gone if this fails; it will repeat
}
