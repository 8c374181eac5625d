package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const prometheusPath = "/prometheus/api/v1/"

// PromQLQuery is an instant query, or a range query if Step is set.
type PromQLQuery struct {
	Expr     string
	At       time.Time // of an instant query; zero is now
	From, To time.Time // of a range query, both inclusive
	Step     time.Duration
	Lookback time.Duration // a fixed look-back as in Prometheus; 0 adapts it to each series
	MaxAge   time.Duration // accepts the result of an identical query that began up to this long ago
	Timeout  time.Duration // 0 is 30 seconds; over a minute, the client needs an HTTP client that waits as long
}

func (q *PromQLQuery) request() (route string, form url.Values) {
	route, form = "query", url.Values{"query": {q.Expr}}
	if q.Step != 0 {
		route = "query_range"
		form.Set("start", q.From.Format(time.RFC3339Nano))
		form.Set("end", q.To.Format(time.RFC3339Nano))
		form.Set("step", strconv.FormatFloat(q.Step.Seconds(), 'f', -1, 64))
	} else if !q.At.IsZero() {
		form.Set("time", q.At.Format(time.RFC3339Nano))
	}
	if q.Lookback != 0 {
		form.Set("lookback_delta", strconv.FormatFloat(q.Lookback.Seconds(), 'f', -1, 64))
	}
	if q.Timeout != 0 {
		form.Set("timeout", strconv.FormatFloat(q.Timeout.Seconds(), 'f', -1, 64))
	}
	if q.MaxAge != 0 {
		form.Set("max_age", strconv.FormatFloat(q.MaxAge.Seconds(), 'f', -1, 64))
	}
	return route, form
}

type prometheusResponse[T any] struct {
	Data     T
	Warnings []string
	Infos    []string
}

func askPrometheus[T any](ctx context.Context, c *Client, route string, form url.Values) (prometheusResponse[T], error) {
	return ask[prometheusResponse[T]](ctx, c, &call{
		method: http.MethodPost, path: prometheusPath + route, body: []byte(form.Encode()),
		header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
	})
}

// prometheusError returns the message of an error in the format of the Prometheus HTTP API, or "".
func prometheusError(body []byte) string {
	var e struct{ Status, Error string }
	if json.Unmarshal(body, &e) != nil || e.Status != "error" {
		return ""
	}
	return e.Error
}

// PromQL evaluates a query. An invalid expression or an exceeded limit is an *Error that matches v1.ErrInvalid; its Detail has the
// cause, and for a syntax error the line and column.
func (c *Client) PromQL(ctx context.Context, q PromQLQuery) (v1.PromQLResult, error) {
	route, form := q.request()
	res, err := askPrometheus[struct {
		ResultType string
		Result     json.RawMessage
	}](ctx, c, route, form)
	if err != nil {
		return v1.PromQLResult{}, err
	}
	out := v1.PromQLResult{Type: res.Data.ResultType, Warnings: res.Warnings, Infos: res.Infos}
	switch out.Type {
	case "string":
		err = json.Unmarshal(res.Data.Result, &[]any{new(float64), &out.Text})
	case "scalar":
		out.Series = []v1.PromQLSeries{{Labels: map[string]string{}, Points: make([]v1.PromQLPoint, 1)}}
		err = json.Unmarshal(res.Data.Result, &out.Series[0].Points[0])
	default:
		out.Series, err = decodePromQLSeries(res.Data.Result)
	}
	if err != nil {
		return v1.PromQLResult{}, fmt.Errorf("read PromQL result: %w", err)
	}
	return out, nil
}

func decodePromQLSeries(result []byte) ([]v1.PromQLSeries, error) {
	var list []struct {
		Metric map[string]string
		Value  *v1.PromQLPoint
		Values []v1.PromQLPoint
	}
	if err := json.Unmarshal(result, &list); err != nil {
		return nil, err
	}
	out := make([]v1.PromQLSeries, len(list))
	for i, s := range list {
		if out[i] = (v1.PromQLSeries{Labels: s.Metric, Points: s.Values}); s.Value != nil {
			out[i].Points = []v1.PromQLPoint{*s.Value}
		}
	}
	return out, nil
}

// PromQLLabelNames lists the label names of the series that match one of the selectors, or of all series.
func (c *Client) PromQLLabelNames(ctx context.Context, selectors ...string) ([]string, error) {
	res, err := askPrometheus[[]string](ctx, c, "labels", url.Values{"match[]": selectors})
	return res.Data, err
}

// PromQLLabelValues lists the values of a label in the same series. Those of __name__ are the sensors.
func (c *Client) PromQLLabelValues(ctx context.Context, name string, selectors ...string) ([]string, error) {
	res, err := askPrometheus[[]string](ctx, c, "label/"+url.PathEscape(name)+"/values", url.Values{"match[]": selectors})
	return res.Data, err
}
