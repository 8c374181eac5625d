package httpingest

import (
	"net/http"

	"golang.org/x/sync/semaphore"
)

type handler func(http.ResponseWriter, *http.Request, *params) error

// Route is one method of one path.
type Route struct {
	Params []string  // names of the query parameters
	Public bool      // it requires no credentials
	Form   ErrorForm // of a refusal, for WriteInflux; nil if the clients read a reply.Problem

	handle handler
}

// Serve handles a request. After an error, the caller sends the response.
func (route Route) Serve(w http.ResponseWriter, r *http.Request) error {
	var p params
	p.query, p.problems = ParseQuery(r.URL, route.Params, nil)
	return route.handle(w, r, &p)
}

// Routes returns the routes by their http.ServeMux patterns. The caller must not modify the map.
func (s *Server) Routes() map[string]Route { return s.routes }

func (s *Server) newRoutes() map[string]Route {
	series := func(names ...string) []string { return append(names, "device_tag", "device", "attribute_tags") }
	v3 := &influx3{s: s, memory: semaphore.NewWeighted(2 * s.cfg.WholeBytesMax)}
	remote := &remoteWrite{s: s, memory: semaphore.NewWeighted(2 * s.cfg.WholeBytesMax)}
	query := Route{Params: []string{"db", "rp", "u", "p", "epoch", "pretty", "chunked", "chunk_size", "params", "q"}, Form: influxAnswer1, handle: s.influxQuery}
	health := map[string]any{"name": "influxdb", "message": "ready for writes", "status": "pass", "checks": []string{}, "version": influxVersion}
	return map[string]Route{
		"POST /api/v1/telemetry": {handle: s.postTelemetry},
		"POST /api/v1/write":     {Params: series(), handle: remote.post},
		"POST /write":            {Params: series("rp", "consistency", "u", "p", "precision", "db"), Form: influxAnswer1, handle: s.postInflux("db", influxAnswer1)},
		"POST /api/v2/write":     {Params: series("org", "orgID", "consistency", "precision", "bucket"), Form: influxAnswer2, handle: s.postInflux("bucket", influxAnswer2)},
		"POST /api/v3/write_lp":  {Params: series("org", "no_sync", "db", "precision", "accept_partial"), Form: influxAnswer1, handle: v3.post},
		"GET /query":             query,
		"POST /query":            query,
		"GET /ping":              {Params: []string{"wait_for_leader", "u", "p", "verbose"}, Public: true, handle: influxProbe(http.StatusNoContent, nil)},
		"GET /health":            {Public: true, handle: influxProbe(http.StatusOK, health)},
	}
}
