package query

import (
	"context"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/annotations"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

const prometheusPath = "/prometheus/api/v1/"

// prometheusAPI serves the read routes of the Prometheus HTTP API.
type prometheusAPI struct {
	s      *routes
	engine *engine.Engine
}

type prometheusHandler func(context.Context, http.ResponseWriter, *prometheusParams) error

func (s *routes) prometheusRoutes() {
	a := &prometheusAPI{s: s, engine: s.Fleet.PromQL}
	text := func(name, doc string) *huma.Param { return httpapi.QueryParam(name, doc, httpapi.StringSchema()) }
	query, limit := httpapi.Required(text("query", "PromQL expression")), text("limit", "maximum number of results; 0 is all")
	timeout := text("timeout", "default: 30s; an evaluation can ask for up to 2m")
	evaluation := []*huma.Param{
		query, limit, timeout, httpapi.AfterWriteParam(), text("lookback_delta", "fixed look-back, such as 5m; by default it adapts to each series"),
		text("max_age", "accept the result of an identical query that began up to this long ago; ignored with after_write"),
	}
	match := httpapi.QueryParam("match[]", "series selector; may be repeated", &huma.Schema{Type: huma.TypeArray, Items: httpapi.StringSchema()})
	match.Explode = new(true)
	selection := []*huma.Param{match, limit, timeout, text("start", "omit series whose latest reading is older"), text("end", "accepted for compatibility")}
	period := []*huma.Param{httpapi.Required(text("start", "RFC 3339 or Unix seconds")), httpapi.Required(text("end", "inclusive")), httpapi.Required(text("step", "duration or seconds"))}

	for _, method := range []string{http.MethodGet, http.MethodPost} {
		a.route(method, "query", "Evaluate PromQL at one time", a.instant, append(slices.Clip(evaluation), text("time", "RFC 3339 or Unix seconds; default: now"))...)
		a.route(method, "query_range", "Evaluate PromQL over a period", a.ranged, slices.Concat(evaluation, period)...)
		a.route(method, "series", "List the series that match selectors", a.admitted(a.series), selection...)
		a.route(method, "labels", "List label names", a.admitted(a.labelNames), selection...)
		a.route(method, "label/{name}/values", "List the values of a label", a.admitted(a.labelValues), append(slices.Clip(selection), httpapi.PathParam("name", "label name"))...)
		a.route(method, "format_query", "Format a PromQL expression", a.admitted(formatQuery), query)
		a.route(method, "query_exemplars", "List exemplars; readings have none", constant([]any{}))
	}
	a.route(http.MethodGet, "metadata", "List metric types and help texts; sensors have none", constant(struct{}{}))
	a.route(http.MethodGet, "rules", "List PromQL rule groups; Sluice evaluates none", constant(map[string]any{"groups": []any{}}))
	a.route(http.MethodGet, "status/buildinfo", "Get the version of the PromQL engine",
		constant(map[string]string{"application": "Sluice", "version": engine.Version, "revision": s.Config.Version, "goVersion": runtime.Version()}))
}

func (a *prometheusAPI) route(method, path, summary string, handle prometheusHandler, parameters ...*huma.Param) {
	id := "prometheus-" + strings.NewReplacer("/{name}/", "-", "/", "-", "_", "-").Replace(path) + "-" + strings.ToLower(method)
	op := huma.Operation{
		OperationID: id, Method: method, Path: prometheusPath + path, Summary: summary + " (Prometheus API)", Parameters: parameters,
		Description: "Responses and errors have the format of the Prometheus HTTP API. POST also accepts the parameters as a form.",
		Responses:   map[string]*huma.Response{"200": {Description: "Success", Content: map[string]*huma.MediaType{"application/json": {}}}},
	}
	a.s.SetErrorForm(method+" "+op.Path, prometheusError)
	a.s.RegisterPlain(rbac.Viewer, op, func(w http.ResponseWriter, r *http.Request, _ *httpapi.Params) error {
		p, err := readPrometheusParams(w, r, parameters)
		if err == nil {
			err = a.serve(r.Context(), w, p, handle)
		}
		if err != nil {
			a.fail(r.Context(), w, err)
		}
		return nil
	})
}

func (a *prometheusAPI) serve(ctx context.Context, w http.ResponseWriter, p *prometheusParams, handle prometheusHandler) error {
	if p.timeout = p.duration("timeout"); p.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.timeout)
		defer cancel()
	}
	return handle(ctx, w, p)
}

// admitted makes a handler count as a running query, from parsing to the end of its response.
func (a *prometheusAPI) admitted(handle prometheusHandler) prometheusHandler {
	return func(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
		return a.engine.Admit(ctx, func(ctx context.Context) error { return handle(ctx, w, p) })
	}
}

func (a *prometheusAPI) instant(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
	return a.evaluate(ctx, w, p, engine.Query{Start: p.timestamp("time", time.Now())})
}

func (a *prometheusAPI) ranged(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
	p.require("start", "end", "step")
	q := engine.Query{Start: p.timestamp("start", time.Time{}), End: p.timestamp("end", time.Time{}), Step: p.duration("step")}
	switch {
	case p.Err() != nil:
	case q.End.Before(q.Start):
		p.Problemf("end must not be before start")
	case (q.End.UnixMilli()-q.Start.UnixMilli())/q.Step.Milliseconds() > v1.PromQLPointsMax:
		p.Problemf("the period has more than %d steps: increase step", v1.PromQLPointsMax)
	}
	return a.evaluate(ctx, w, p, q)
}

func (a *prometheusAPI) evaluate(ctx context.Context, w http.ResponseWriter, p *prometheusParams, q engine.Query) error {
	p.require("query")
	q.Expr, q.Lookback = p.Query.Get("query"), p.duration("lookback_delta")
	limit, writes := p.resultLimit(), a.s.AfterWrite(&p.Params)
	q.Timeout = p.timeout
	q.Scope = p.scope
	if !p.Query.Has("after_write") {
		q.MaxAge = p.duration("max_age")
	}
	if err := p.Err(); err != nil {
		return err
	}
	if err := a.s.Await(ctx, "", writes); err != nil {
		return err
	}
	return a.engine.Evaluate(ctx, q, func(r *promql.Result) error {
		switch v := r.Value.(type) {
		case promql.Vector:
			r.Value = truncate(v, limit, &r.Warnings)
		case promql.Matrix:
			r.Value = truncate(v, limit, &r.Warnings)
		}
		writePrometheus(w, q.Expr, r.Warnings.Merge(p.ignored), func(out *prometheusWriter) { out.result(r.Value) })
		return nil
	})
}

// listPrometheus answers a request about the series that match[] selects.
func listPrometheus[T any](w http.ResponseWriter, p *prometheusParams, list func(engine.Selection) ([]T, annotations.Annotations, error)) error {
	sel, limit := engine.Selection{Since: math.MinInt64, Scope: p.scope}, p.resultLimit()
	if start := p.timestamp("start", time.Time{}); !start.IsZero() {
		sel.Since = start.UnixMilli()
	}
	p.timestamp("end", time.Time{})
	var err error
	if sel.Selectors, err = engine.ParseSelectors(p.Query["match[]"]); err != nil {
		p.Problemf("invalid match[]: %v", err)
	}
	if err := p.Err(); err != nil {
		return err
	}
	sel.Limit = limit
	found, notes, err := list(sel)
	if err != nil {
		return err
	}
	found = truncate(found, limit, &notes)
	writePrometheus(w, "", notes.Merge(p.ignored), func(out *prometheusWriter) {
		out.raw("[")
		for i, item := range found {
			out.separate(i)
			out.json(item)
		}
		out.raw("]")
	})
	return nil
}

func (a *prometheusAPI) series(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
	p.require("match[]")
	return listPrometheus(w, p, func(sel engine.Selection) ([]labels.Labels, annotations.Annotations, error) {
		return a.engine.Series(ctx, sel)
	})
}

func (a *prometheusAPI) labelNames(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
	return listPrometheus(w, p, func(sel engine.Selection) ([]string, annotations.Annotations, error) {
		return a.engine.LabelNames(ctx, sel)
	})
}

func (a *prometheusAPI) labelValues(ctx context.Context, w http.ResponseWriter, p *prometheusParams) error {
	name := model.UnescapeName(p.Path("name"), model.ValueEncodingEscaping) // Grafana sends fleet.site as U__fleet_2e_site
	return listPrometheus(w, p, func(sel engine.Selection) ([]string, annotations.Annotations, error) {
		return a.engine.LabelValues(ctx, name, sel)
	})
}

func formatQuery(_ context.Context, w http.ResponseWriter, p *prometheusParams) error {
	text, err := engine.Format(p.Query.Get("query"))
	if err != nil {
		return err
	}
	writePrometheus(w, "", nil, func(out *prometheusWriter) { out.json(text) })
	return nil
}

// constant serves a route that clients expect, and whose answer does not depend on the readings.
func constant(data any) prometheusHandler {
	return func(_ context.Context, w http.ResponseWriter, _ *prometheusParams) error {
		writePrometheus(w, "", nil, func(out *prometheusWriter) { out.json(data) })
		return nil
	}
}
