package desired

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// Conn is the connection of an authenticated site. It is used as a map key.
type Conn interface {
	Site() string
	Devices() edgeproto.Devices
	Send(topic string, payload []byte)
}

// Shadows is implemented by *shadow.Service.
type Shadows interface {
	Read(ctx context.Context, id shadowstate.ID, writers bool) (shadowstate.Answer, error)
	Do(ctx context.Context, c *shadowstate.Call) (shadowstate.Answer, error)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Shadows Shadows
	// Subscribe has the messages that match a filter passed to Notify, until cancel is called.
	Subscribe func(ctx context.Context, filter string) (cancel func())
	// Sync waits for the latest settings, so that a site that moves to a lagging node does not return to older ones.
	Sync func(ctx context.Context) error
	// Mappings and Analytics are polled for each site, so they must be cheap. Their results are immutable.
	Mappings  func() map[string]string
	Analytics func(ctx context.Context, site string, devices edgeproto.Devices) (edgeproto.Analytics, error)
	// Withheld reports whether sites keep the settings that they have, because those of the cluster may be outdated. It may be nil.
	Withheld func() bool
}

// Service manages the sites that are connected to a node.
type Service struct {
	logger *slog.Logger
	deps   Deps

	mu    sync.Mutex
	sites map[string]map[Conn]*site // by ID; a connection can overlap with its successor
}

// New returns a Service.
func New(logger *slog.Logger, deps Deps) *Service {
	return &Service{logger: logger, deps: deps, sites: map[string]map[Conn]*site{}}
}

const (
	topicPrefix = "$aws/things/"
	topicInfix  = "/shadow/name/" + manifest.ShadowName + "/"
)

// Run manages a site until ctx ends with its connection.
func (s *Service) Run(ctx context.Context, conn Conn) {
	id := conn.Site()
	t := &site{Service: s, conn: conn, wake: make(chan struct{}, 1), parts: map[manifest.Part]content{}}
	s.mu.Lock()
	if s.sites[id] == nil {
		s.sites[id] = map[Conn]*site{}
	}
	s.sites[id][conn] = t
	s.mu.Unlock()

	cancel := s.deps.Subscribe(ctx, topicPrefix+id+topicInfix+"+/accepted")
	t.run(ctx)
	cancel()

	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.sites[id], conn); len(s.sites[id]) == 0 {
		delete(s.sites, id)
	}
}

// Notify takes the topic of any message that reaches this node. It does not block.
func (s *Service) Notify(topic string) {
	rest, ok := strings.CutPrefix(topic, topicPrefix)
	if !ok || !strings.HasSuffix(rest, "/accepted") {
		return
	}
	if id, _, ok := strings.Cut(rest, topicInfix); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, t := range s.sites[id] {
			t.notify()
		}
	}
}

// Fetch answers a manifest.Fetch from the content that is desired for this site. An error means an invalid request.
func (s *Service) Fetch(conn Conn, payload []byte) error {
	var f manifest.Fetch
	if json.Unmarshal(payload, &f) != nil || !manifest.ValidDigest(f.Digest) {
		return fmt.Errorf("invalid request on %s: expected a digest and an offset", manifest.TopicFetch)
	}
	conn.Send(manifest.TopicChunk, manifest.EncodeChunk(f, s.blob(conn, f.Digest)))
	return nil
}

func (s *Service) blob(conn Conn, digest string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.sites[conn.Site()][conn]; t != nil {
		for _, part := range t.parts {
			if blob, ok := part.blobs[digest]; ok {
				return blob.Value()
			}
		}
	}
	return ""
}

// reportBytesMax holds the longest causes, even if most of their characters are escaped.
const reportBytesMax = 48 << 10

// Report takes a manifest.Report, which is written to the shadow in the background; an agent repeats it on each connection.
// An error means an invalid request.
func (s *Service) Report(conn Conn, payload []byte) error {
	var r manifest.Report
	if len(payload) > reportBytesMax || json.Unmarshal(payload, &r) != nil {
		return fmt.Errorf("invalid report on %s: expected a JSON object of at most %d KiB", manifest.TopicReport, reportBytesMax>>10)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.sites[conn.Site()][conn]; t != nil {
		t.report = &r
		t.notify()
	}
	return nil
}
