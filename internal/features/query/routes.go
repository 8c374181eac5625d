package query

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/store"
)

// Shards reads from the leaders of the shards, flushed and unflushed rows as one. It fails rather than return a part of a result.
type Shards interface {
	// Readings returns at most q.Limit points in the order of q.Compare.
	Readings(ctx context.Context, q store.Query) ([]store.Point, error)
	Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error)
	aggregate.Cluster
	export.Cluster
}

// Deps are the sources of the results.
type Deps struct {
	Shards    Shards
	Fleet     *fleet.Service
	Detectors *alerts.Service // for expected values
	Sensors   *sensor.Registry
	// InDatabase is set if the rows are in a database, from which a long history is costly to read.
	InDatabase bool
}

type routes struct {
	*httpapi.Server
	Deps
	exports      *semaphore.Weighted
	bucketMemory *querymem.Pool // of the queries that package aggregate computes
}

// AddRoutes adds the routes of readings, aggregates, exports and PromQL to a server.
func AddRoutes(server *httpapi.Server, deps Deps) {
	s := &routes{Server: server}
	s.Deps = deps
	s.exports = semaphore.NewWeighted(exportsMax)
	s.bucketMemory = querymem.NewPool(querymem.DefaultBytes, s.Config.ReadsMax)
	s.readingRoutes()
	s.latestRoutes()
	s.devicesRoutes()
	s.statesRoute()
	s.expectedRoute()
	s.forecastRoute()
	s.exportRoute()
	s.prometheusRoutes()

	s.Admit(httpapi.ReadingHistory(httpapi.ByPath), "GET", httpapi.DevicePath+"/readings", httpapi.DevicePath+"/states")
	s.Admit(httpapi.Reading(httpapi.ByPath), "GET", httpapi.DevicePath+"/expected", httpapi.DevicePath+"/forecast")
	s.Admit(httpapi.ReadingHistory(httpapi.BySelection), "GET", "/api/v1/readings", exportPath)
	s.Admit(httpapi.Reading(httpapi.BySelection), "GET", "/api/v1/latest")
	for _, path := range []string{"query", "query_range", "series", "labels", "label/{name}/values"} {
		s.Admit(httpapi.Reading(httpapi.ByHandler), "GET POST", prometheusPath+path)
	}
	general := httpapi.Reading(httpapi.WithoutDevices)
	s.Admit(general, "GET POST", prometheusPath+"format_query", prometheusPath+"query_exemplars")
	s.Admit(general, "GET", prometheusPath+"metadata", prometheusPath+"rules", prometheusPath+"status/buildinfo")
	s.SetPauseRule("GET "+exportPath, httpapi.PausesItself)
}
