package sites

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Documents are the settings of the cluster. It is implemented by *settings.Settings.
type Documents interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Shards reaches the leaders of shards. It is implemented by *route.Router.
type Shards interface {
	shadowstate.Shards
	PostFindings(ctx context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error)
}

// Deps are the parts of a node that a Service uses. Only functions with a context may block.
type Deps struct {
	Node       string
	Documents  Documents
	Shards     Shards
	Provision  *provision.Service
	Nodes      *noderpc.Nodes
	Peers      func() []string // the reachable nodes, including this one
	IsLeader   func() bool     // of the meta group
	ShardCount func() uint32
	ClusterID  func() string
	// WatchesInputs reports whether some rule raises alerts for lost inputs. nil means that none does.
	WatchesInputs func() bool
	// Call commits a request that is harmless to repeat.
	Call func(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	// History returns the history of a shard that this node leads, and otherwise nil.
	History func(ctx context.Context, id telemetry.ShardID) lineage.History
	// Endpoint describes the shared port, or says why agents cannot use this node.
	Endpoint func() (Endpoint, error)
	// InForce waits until all reachable nodes use the latest documents of a kind.
	InForce      func(ctx context.Context, kind string) error
	Account      func(ctx context.Context, id string) (credentials.Account, error)
	DeleteDevice func(ctx context.Context, id string, data bool) error
	// RangeDeletions returns those of some devices since the latest restore or detected rollback, by device. It may be nil.
	RangeDeletions func(ctx context.Context, ids []string) (map[string]telemetry.RangeDeletions, error)
	// Ingest stores a publish. It calls forSubscribers before it returns, if at all.
	Ingest func(p *telemetry.Publish, forSubscribers func() []*session.Message, done func(telemetry.Result))
	// Alert records an alert about one of the site's devices. Its errors are those of a Handler.
	Alert func(ctx context.Context, site string, a *edgeproto.Alert) error
}

// Service serves the sites on one node.
type Service struct {
	logger    *slog.Logger
	deps      Deps
	topics    *awsiot.Service
	records   records
	all       atomic.Pointer[directory]
	watched   atomic.Pointer[[]v1.Site] // for metrics; nil unless this node watches the sites
	batches   *semaphore.Weighted
	onConnect []func(context.Context, *Conn)
	hooks     sync.WaitGroup

	historyCache historyCache

	mu      sync.Mutex
	stopped bool
	conns   map[*Conn]struct{}  // that have sent a status
	ended   map[string]presence // the last connection of each site
}

// New returns a service without sites. Only Kind, Lookup and Any may be called before Open.
func New(logger *slog.Logger, reg prometheus.Registerer) *Service {
	s := &Service{logger: logger, batches: semaphore.NewWeighted(nodeBatchesMax), conns: map[*Conn]struct{}{}, ended: map[string]presence{}}
	s.all.Store(&directory{})
	reg.MustRegister(collector{&s.watched})
	return s
}

// Open registers the topics and the requests from other nodes.
func (s *Service) Open(deps Deps, topics *awsiot.Service) {
	s.deps, s.topics, s.records = deps, topics, newRecords(deps.Shards, deps.ShardCount)
	topics.Answers(edgeproto.TopicReply)
	s.Handle(edgeproto.TopicStatus, s.serveStatus)
	s.Handle(edgeproto.TopicBatch, s.serveBatch)
	s.Handle(edgeproto.TopicAlert, s.serveAlert)
	s.Handle(edgeproto.TopicTrust, s.serveTrust)
	s.OnConnect(s.announceTrust)
	askHistories.Handle(deps.Nodes, s.localHistories)
	askAddress.Handle(deps.Nodes, s.ownAddress)
	askPresence.Handle(deps.Nodes, func(context.Context, struct{}) (map[string]presence, error) { return s.localPresence(), nil })
}

// Kind returns the settings that define the sites.
func (s *Service) Kind() settings.Kind {
	return settings.Kind{Name: Kind, Max: sitesMax, BytesMax: 4 * devicesBytesMax, Use: s.use, Check: func(texts map[string]string, id string) error {
		_, err := parseSite(id, texts[id])
		return err
	}}
}

func (s *Service) use(texts map[string]string) (errs error) {
	all := make(directory, len(texts))
	for id, text := range texts {
		site, err := parseSite(id, text)
		all[id], errs = site, errors.Join(errs, err) // an unreadable site keeps its client ID
	}
	s.all.Store(&all)
	s.mu.Lock()
	maps.DeleteFunc(s.ended, func(id string, p presence) bool { return all[id].Created != p.Created })
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		if all[c.site].Created != c.created {
			c.first.Disconnect(errNoSite)
		}
	}
	return errs
}

// Lookup returns the definition of a site. It does not block.
func (s *Service) Lookup(id string) (Site, bool) {
	site, ok := (*s.all.Load())[id]
	return site, ok
}

// Any reports whether the cluster has a site.
func (s *Service) Any() bool { return len(*s.all.Load()) > 0 }

// Handler serves a request of an authenticated site. The requests of a connection are served one at a time. After nil the
// request is acknowledged, and after a *broker.Refusal refused. Any other error closes the connection, so that the agent retries.
type Handler func(ctx context.Context, c *Conn, r *broker.Request) error

// Reason codes of MQTT 5.
const (
	codeRefused       = 0x83
	codeNotAuthorized = 0x87
	codeBusy          = 0x89
	codeMalformed     = 0x99
)

var errNoSite = &broker.Refusal{Code: codeNotAuthorized, Reason: "the client is not an edge site, or the site was deleted: see sluice gateway list"}

// Handle serves a topic below edgeproto.TopicPrefix. It must be called before clients connect.
func (s *Service) Handle(topic string, h Handler) {
	s.topics.Handle(topic, func(ctx context.Context, r *awsiot.Request) error {
		c, ok := r.Rights().(*Conn)
		if !ok || !r.Hears() || r.Client.ID != c.site || (*s.all.Load())[c.site].Created != c.created {
			return errNoSite
		}
		err := h(ctx, c, r.Request)
		if err != nil && !errors.As(err, new(*broker.Refusal)) {
			retryLater(r.Request, err)
		}
		return err
	})
}

// retryLater spares the agent the wait for the commit deadline, and tells it the cause.
func retryLater(r *broker.Request, err error) {
	r.Disconnect(&broker.Refusal{Code: codeBusy, Reason: err.Error()})
}

// OnConnect runs f for each connection after its first status. The context ends with the connection. OnConnect must be
// called before clients connect.
func (s *Service) OnConnect(f func(context.Context, *Conn)) { s.onConnect = append(s.onConnect, f) }

// Run watches the sites whenever this node leads the meta group. It returns after ctx and all OnConnect functions have ended.
func (s *Service) Run(ctx context.Context) {
	s.watch(ctx)
	s.mu.Lock()
	s.stopped = true
	for c := range s.conns {
		c.cancel()
	}
	s.mu.Unlock()
	s.hooks.Wait()
}
