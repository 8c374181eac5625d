package query

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// prometheusNotesMax bounds the warnings and the infos of a response, as in Prometheus.
const prometheusNotesMax = 10

type prometheusErrorBody struct {
	Status    string `json:"status"`
	ErrorType string `json:"errorType"`
	Error     string `json:"error"`
}

// prometheusError is the body of an error in the Prometheus HTTP API.
func prometheusError(status int, message string) any {
	kind := "bad_data"
	switch {
	case status == http.StatusUnprocessableEntity:
		kind = "execution"
	case status == http.StatusNotFound:
		kind = "not_found"
	case status == httpapi.StatusClientClosed:
		kind = "canceled"
	case status == http.StatusServiceUnavailable && strings.HasPrefix(message, engine.ErrTimeout.Error()):
		kind = "timeout"
	case status == http.StatusServiceUnavailable:
		kind = "unavailable"
	}
	return prometheusErrorBody{Status: "error", ErrorType: kind, Error: message}
}

func (a *prometheusAPI) fail(ctx context.Context, w http.ResponseWriter, err error) {
	p, known := httpapi.ProblemOf(err)
	switch {
	case errors.As(err, new(*engine.InvalidError)):
		p = httpapi.Problemf(http.StatusBadRequest, "invalid query: %v", err)
	case errors.Is(err, engine.ErrTimeout):
		p = httpapi.Problemf(http.StatusServiceUnavailable, "%v", err)
	case !known, errors.Is(err, device.ErrInvalid) && !errors.As(err, new(*v1.Problem)): // a limit, or an error of the evaluation
		p = httpapi.Problemf(http.StatusUnprocessableEntity, "%s", httpapi.WithoutKind(err, device.ErrInvalid))
	}
	httpapi.SetCause(ctx, p.Detail)
	maps.Copy(w.Header(), p.GetHeaders())
	setPrometheusHeaders(w.Header())
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(prometheusError(p.Status, p.Detail)) // the client is gone if this fails
}

func setPrometheusHeaders(h http.Header) {
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}

// writePrometheus writes a successful response. Notes refer to positions in query.
func writePrometheus(w http.ResponseWriter, query string, notes annotations.Annotations, data func(*prometheusWriter)) {
	setPrometheusHeaders(w.Header())
	timed := deadlineWriter{w, time.Now().Add(prometheusSendMax)}
	out := &prometheusWriter{w: bufio.NewWriterSize(background.Query().Writer(timed), httpapi.RowsBufferBytes)}
	out.raw(`{"status":"success","data":`)
	data(out)
	warnings, infos := notes.AsStrings(query, prometheusNotesMax, prometheusNotesMax)
	if len(warnings) > 0 {
		out.raw(`,"warnings":`)
		out.json(warnings)
	}
	if len(infos) > 0 {
		out.raw(`,"infos":`)
		out.json(infos)
	}
	out.raw("}\n")
	_ = out.w.Flush() // the client is gone if this fails
}

// prometheusSendMax bounds the time for which a slow client keeps its result in memory and other queries waiting.
const prometheusSendMax = 2 * time.Minute

// deadlineWriter fails after a time. The client is left with incomplete JSON, which it cannot mistake for a result.
type deadlineWriter struct {
	w        io.Writer
	deadline time.Time
}

func (d deadlineWriter) Write(b []byte) (int, error) {
	if time.Now().After(d.deadline) {
		return 0, os.ErrDeadlineExceeded
	}
	return d.w.Write(b)
}

// prometheusWriter streams a result, which as one JSON document would take several times its own memory. Write errors latch in w.
type prometheusWriter struct{ w *bufio.Writer }

func (o *prometheusWriter) raw(text string) { _, _ = o.w.WriteString(text) }

func (o *prometheusWriter) json(v any) {
	b, _ := json.Marshal(v) // strings and label sets always encode
	_, _ = o.w.Write(b)
}

// separate writes the comma before element i of a list.
func (o *prometheusWriter) separate(i int) {
	if i > 0 {
		o.raw(",")
	}
}

func (o *prometheusWriter) point(t int64, v float64) {
	format := byte('f')
	if abs := math.Abs(v); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		format = 'e'
	}
	b := strconv.AppendFloat(append(o.w.AvailableBuffer(), '['), float64(t)/1000, 'f', -1, 64)
	b = strconv.AppendFloat(append(b, `,"`...), v, format, -1, 64)
	_, _ = o.w.Write(append(b, `"]`...))
}

func (o *prometheusWriter) result(value parser.Value) {
	o.raw(`{"resultType":"` + string(value.Type()) + `","result":`)
	switch v := value.(type) {
	case promql.Vector:
		o.raw("[")
		for i, s := range v {
			o.separate(i)
			o.raw(`{"metric":`)
			o.json(s.Metric)
			o.raw(`,"value":`)
			o.point(s.T, s.F)
			o.raw("}")
		}
		o.raw("]")
	case promql.Matrix:
		o.raw("[")
		for i, s := range v {
			o.separate(i)
			o.raw(`{"metric":`)
			o.json(s.Metric)
			o.raw(`,"values":[`)
			for j, p := range s.Floats {
				o.separate(j)
				o.point(p.T, p.F)
			}
			o.raw("]}")
		}
		o.raw("]")
	default:
		o.json(v)
	}
	o.raw("}")
}
