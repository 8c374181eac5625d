package publish

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) influxRoutes() {
	texts := func(names ...string) (list []*huma.Param) {
		for _, name := range names {
			list = append(list, httpapi.QueryParam(name, "accepted but ignored", httpapi.StringSchema()))
		}
		return list
	}
	precision := httpapi.QueryParam("precision", "timestamp precision: ns, us, ms, s, m or h", &huma.Schema{Type: huma.TypeString, Default: "ns"})
	write := func(id, path, summary, database string, unused []*huma.Param) {
		s.ingestRoute(huma.Operation{
			OperationID: id, Method: http.MethodPost, Path: path, Summary: summary,
			Description: "Returns 204 when all points are durable. A 400 response lists the invalid lines; all other lines are durable. After a 503, resend the same body: duplicates are detected.",
			Parameters: append(append(unused, precision, httpapi.QueryParam(database, "device id for points without a device tag", httpapi.StringSchema()),
				&huma.Param{Name: "Idempotency-Key", In: "header", Description: "deduplicates retries of points without a timestamp", Schema: httpapi.StringSchema()}), seriesParams()...),
			RequestBody: &huma.RequestBody{Description: "InfluxDB line protocol; gzip and zstd are supported", Content: map[string]*huma.MediaType{"text/plain": {}}},
			Responses:   map[string]*huma.Response{"204": {Description: "All points are durable"}},
		})
	}
	write("influx-write", "/write", "Write points (InfluxDB 1 API)", "db", texts("rp", "consistency", "u", "p"))
	write("influx-write-2", "/api/v2/write", "Write points (InfluxDB 2 API)", "bucket", texts("org", "orgID", "consistency"))
	s.influx3Route(texts("org", "no_sync"))

	empty := func(id, path, summary string, status int, query ...*huma.Param) {
		s.ingestRoute(huma.Operation{
			OperationID: id, Method: http.MethodGet, Path: path, Summary: summary, Parameters: query,
			Responses: map[string]*huma.Response{fmt.Sprint(status): {Description: "The node is running; /readyz reports whether it accepts writes"}},
		})
	}
	empty("influx-ping", "/ping", "Ping (InfluxDB API)", http.StatusNoContent,
		append(texts("wait_for_leader", "u", "p"), httpapi.QueryParam("verbose", "true returns the version as JSON", httpapi.StringSchema()))...)
	empty("influx-health", "/health", "Health check (InfluxDB 2 API)", http.StatusOK)
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		s.ingestRoute(huma.Operation{
			OperationID: "influx-query-" + strings.ToLower(method), Method: method, Path: "/query", Summary: "Accept CREATE DATABASE from InfluxDB 1 clients",
			Description: "No database is created, because each point identifies its device. Other statements return an error.",
			Parameters:  append(texts("db", "rp", "u", "p", "epoch", "pretty", "chunked", "chunk_size", "params"), httpapi.QueryParam("q", "statements; also accepted as a form field", httpapi.StringSchema())),
			Responses:   map[string]*huma.Response{"200": {Description: "A result for each statement"}},
		})
	}
}

func (s *routes) influx3Route(unused []*huma.Param) {
	const path = "/api/v3/write_lp"
	s.ingestRoute(huma.Operation{
		OperationID: "influx-write-3", Method: http.MethodPost, Path: path, Summary: "Write points (InfluxDB 3 API)",
		Description: "Returns 204 when all points are durable. A 400 response lists the invalid lines; all other lines are durable unless accept_partial is false. After a 503, resend the same body: duplicates are detected.",
		Parameters: append(append(unused,
			httpapi.QueryParam("db", "device id for points without a device tag", httpapi.StringSchema()),
			httpapi.QueryParam("precision", "timestamp precision: auto, second, millisecond, microsecond or nanosecond", &huma.Schema{Type: huma.TypeString, Default: "auto"}),
			httpapi.QueryParam("accept_partial", "if false, store nothing when any line is invalid", &huma.Schema{Type: huma.TypeBoolean, Default: true}),
			&huma.Param{Name: "Idempotency-Key", In: "header", Description: "deduplicates retries of points without a timestamp", Schema: httpapi.StringSchema()}), seriesParams()...),
		RequestBody: &huma.RequestBody{Description: "InfluxDB line protocol; gzip and zstd are supported", Content: map[string]*huma.MediaType{"text/plain": {}}},
		Responses:   map[string]*huma.Response{"204": {Description: "All points are durable"}},
	})
}

func (s *routes) remoteWriteRoutes() {
	s.ingestRoute(huma.Operation{
		OperationID: "remote-write", Method: http.MethodPost, Path: "/api/v1/write", Summary: "Write samples (Prometheus remote write 1.0 or 2.0)",
		Description: "Returns 204 when all samples are durable. A 400 response lists the rejected series; all other series are durable. After a 503, resend the same request: duplicates are detected.",
		Parameters:  seriesParams(),
		RequestBody: &huma.RequestBody{Description: "protobuf, compressed with snappy", Content: map[string]*huma.MediaType{"application/x-protobuf": {}}},
		Responses:   map[string]*huma.Response{"204": {Description: "All samples are durable"}},
	})
}

// seriesParams are the settings of routes whose clients name series by labels. Clients that cannot
// add a parameter to the URL send them as headers.
func seriesParams() []*huma.Param {
	return []*huma.Param{
		httpapi.QueryParam("device_tag", "comma-separated tags or labels; the first one present in a series is used as the device id. Also accepted as header Sluice-Device-Tag", httpapi.StringSchema()),
		httpapi.QueryParam("device", "device id for series without a device tag. Also accepted as header Sluice-Device", httpapi.StringSchema()),
		httpapi.QueryParam("attribute_tags", "tags or labels that are constant per device; stored as attributes and excluded from sensor names. Also accepted as header Sluice-Attribute-Tags", httpapi.StringSchema()),
	}
}
