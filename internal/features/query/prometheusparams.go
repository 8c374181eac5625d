package query

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

const (
	// prometheusFormBytesMax bounds a request. A dashboard variable with 2,000 device IDs fits.
	prometheusFormBytesMax = 128 << 10
	// prometheusSecondsMax bounds times, so that milliseconds and their sums cannot overflow: the end of the year 9999.
	prometheusSecondsMax = 253_402_300_800
)

// prometheusParams reads parameters in the formats of Prometheus, from the URL and from a form.
type prometheusParams struct {
	httpapi.Params
	// ignored names unknown parameters. Other routes refuse them, but clients add some for other Prometheus-compatible servers.
	ignored annotations.Annotations

	timeout time.Duration // 0 unless the request has one
	scope   engine.Scope
}

func readPrometheusParams(w http.ResponseWriter, r *http.Request, known []*huma.Param) (*prometheusParams, error) {
	r.Body = http.MaxBytesReader(w, r.Body, prometheusFormBytesMax)
	if err := r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
		return nil, httpapi.Problemf(http.StatusRequestEntityTooLarge, "the request exceeds %d bytes: select devices by group or attribute", prometheusFormBytesMax)
	} else if err != nil {
		return nil, httpapi.Invalidf("invalid parameters: %v", err)
	}
	p := &prometheusParams{Params: httpapi.Params{Path: r.PathValue, Header: r.Header.Get, Query: r.Form}}
	p.scope = engine.ScopeOf(httpapi.GroupNames(r.Context()))
	for name := range r.Form {
		if !slices.ContainsFunc(known, func(k *huma.Param) bool { return k.Name == name }) {
			p.ignored.Add(fmt.Errorf("ignored unknown parameter %.100q", name))
		}
	}
	return p, nil
}

func (p *prometheusParams) require(names ...string) {
	for _, name := range names {
		if p.Query.Get(name) == "" {
			p.Problemf("parameter %s is required", name)
		}
	}
}

func (p *prometheusParams) timestamp(name string, absent time.Time) time.Time {
	text := p.Query.Get(name)
	if text == "" {
		return absent
	}
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(seconds) < prometheusSecondsMax {
		return time.UnixMilli(int64(math.Round(seconds * 1000)))
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		p.Problemf("invalid %s %.100q: use RFC 3339 or Unix seconds", name, text)
	}
	return t
}

// duration returns 0 if the parameter is absent, and otherwise at least a millisecond.
func (p *prometheusParams) duration(name string) time.Duration {
	text := p.Query.Get(name)
	if text == "" {
		return 0
	}
	parsed, err := model.ParseDuration(text)
	d := time.Duration(parsed)
	if seconds, notNumber := strconv.ParseFloat(text, 64); notNumber == nil && math.Abs(seconds) < math.MaxInt64/float64(time.Second) {
		d, err = time.Duration(math.Round(seconds*1000))*time.Millisecond, nil
	}
	if err != nil || d < time.Millisecond {
		p.Problemf("invalid %s %.100q: use a duration of at least 1ms, such as 30s or 1h, or seconds", name, text)
	}
	return d
}

func (p *prometheusParams) resultLimit() int {
	text := p.Query.Get("limit")
	n, err := strconv.Atoi(text)
	if text != "" && (err != nil || n < 0) {
		p.Problemf("invalid limit %.100q: use a positive number, or 0 for all results", text)
	}
	return n
}

// truncate applies the limit parameter. Clients look for the text of Prometheus' warning.
func truncate[S ~[]T, T any](list S, limit int, notes *annotations.Annotations) S {
	if limit == 0 || len(list) <= limit {
		return list
	}
	notes.Add(errors.New("results truncated due to limit"))
	return list[:limit]
}
