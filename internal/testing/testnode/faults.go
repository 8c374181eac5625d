package testnode

import (
	"context"
	"net/http"
	"path"

	"github.com/sluice-iot/sluice/internal/features/publish"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Faults replace parts of a node while they are not nil.
type Faults struct {
	// Publish precedes each message from HTTP. If it returns true, it has taken the message and reports the result.
	Publish func(p *telemetry.Publish, done func(telemetry.Result)) bool
	// Ready is the state of the node that the routes for publishing report.
	Ready func() error
	// Readings replaces the shards in queries for the readings of one device.
	Readings func(ctx context.Context, q store.Query) ([]store.Point, error)
	// Routes answer the requests whose "METHOD /path" matches their pattern (see path.Match),
	// before any role is checked. They may call the node's own handler.
	Routes map[string]func(w http.ResponseWriter, r *http.Request, own http.Handler)
}

// Inject replaces the faults of the node.
func (n *Node) Inject(f Faults) { n.faults.Store(&f) }

func (n *Node) injectFaults(api *simhost.API) {
	api.Publish.Ingest = faultyIngest{api.Publish.Ingest, n}
	api.Query.Shards = faultyShards{api.Query.Shards, n}
	ready := api.Publish.Ready
	api.Publish.Ready = func(ctx context.Context) error {
		if fault := n.faults.Load().Ready; fault != nil {
			return fault()
		}
		return ready(ctx)
	}
}

// intercept sends the requests of this package to plain, and the others to a route of the faults or to changed.
func (n *Node) intercept(plain, changed http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(setupHeader) != "" {
			plain.ServeHTTP(w, r)
			return
		}
		for pattern, route := range n.faults.Load().Routes {
			if matches, _ := path.Match(pattern, r.Method+" "+r.URL.Path); matches {
				route(w, r, changed)
				return
			}
		}
		changed.ServeHTTP(w, r)
	})
}

type faultyIngest struct {
	publish.Ingestor
	node *Node
}

func (i faultyIngest) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	if fault := i.node.faults.Load().Publish; fault == nil || !fault(p, done) {
		i.Ingestor.Publish(p, done)
	}
}

type faultyShards struct {
	query.Shards
	node *Node
}

func (s faultyShards) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	if fault := s.node.faults.Load().Readings; fault != nil {
		return fault(ctx, q)
	}
	return s.Shards.Readings(ctx, q)
}
