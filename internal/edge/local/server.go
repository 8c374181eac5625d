package local

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Deps are the fixed dependencies of a Server.
type Deps struct {
	Site   string
	Dir    string // holds the retained messages while the agent is stopped
	Intake edge.Intake
}

// Server is the local side of the agent. Its methods are safe for concurrent use.
type Server struct {
	logger *slog.Logger
	deps   Deps
	auth   *authenticator
	broker *broker
	http   *httpHandler
	tls    atomic.Pointer[tls.Config]

	mu        sync.Mutex // serializes Configure and Close
	closed    bool
	listeners map[endpoint]*listener
	mappings  map[string]string
	running   sync.WaitGroup
}

// New returns a Server that listens after the first Configure.
func New(logger *slog.Logger, deps Deps) *Server {
	a := &authenticator{faults: &faults{logger: logger, byText: map[string]*fault{}},
		slowdown: slowdown.New(logger, "invalid credentials"), hashing: slowdown.NewGate(1)}
	a.policy.Store(newPolicy(deps.Site, Config{}, nil))
	s := &Server{logger: logger, deps: deps, auth: a, broker: newBroker(logger, deps.Intake, a),
		http: newHTTPHandler(deps.Intake, a), listeners: map[endpoint]*listener{}}
	if err := s.broker.loadRetained(deps.Dir); err != nil {
		logger.Warn("cannot restore the retained messages", "err", err)
	}
	return s
}

// Configure applies the settings, or none of them after an error. devices is nil while the site's devices are unknown,
// which allows all. Clients stay connected unless their credential changes or their listener is disabled.
func (s *Server) Configure(cfg Config, devices edgeproto.Devices, mappings map[string]string) error {
	if errs := cfg.Validate(); len(errs) > 0 {
		return fmt.Errorf("%s: %s", errs[0].Path, errs[0].Message)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return net.ErrClosed
	}
	remap := !maps.Equal(mappings, s.mappings)
	if remap {
		if err := mapping.Check(mappings); err != nil {
			return fmt.Errorf("compile mappings: %w", err)
		}
	}
	conf, err := s.loadTLS(cfg)
	if err != nil {
		return err
	}
	bound, err := s.bind(cfg.endpoints())
	if err != nil {
		return err
	}
	if remap {
		_ = s.broker.mapper.Set(mappings) // checked above
		s.mappings = maps.Clone(mappings)
	}
	s.tls.Store(cmp.Or(conf, s.tls.Load()))
	s.auth.policy.Store(newPolicy(s.deps.Site, cfg, devices))
	s.replaceListeners(cfg.endpoints(), bound)
	s.broker.reconfigure(cfg.endpoints())
	return nil
}

// Addr returns the bound address of a listener, such as "mqtt.listen", or "" if it is disabled.
func (s *Server) Addr(setting string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e, l := range s.listeners {
		if e.setting == setting {
			return l.Addr().String()
		}
	}
	return ""
}

// Publish gives a message of the agent to the local subscribers. It never blocks, and keeps no reference to the payload.
func (s *Server) Publish(packet *edge.Packet) {
	m := &message{Packet: *packet, qos: 1, created: time.Now()}
	m.Payload = bytes.Clone(m.Payload)
	_ = s.broker.distribute(m) // there is no publisher to refuse
}

// Relay returns the service that brings commands, shadows and jobs to the local clients.
func (s *Server) Relay() *relay.Relay { return s.broker.relay }

// Problems returns the current faults.
func (s *Server) Problems() []string {
	problems := append(s.auth.faults.recent(), s.broker.relay.Problems()...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.listeners) > 0 && len(s.auth.policy.Load().accounts) == 0 {
		problems = append(problems, errNoClients.Error())
	}
	return problems
}

// Close disconnects the clients. Call it before the Intake stops, so that the publishes already received are stored.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	s.replaceListeners(nil, nil)
	s.running.Wait()
	s.broker.close()
	if err := s.broker.saveRetained(s.deps.Dir); err != nil {
		s.logger.Warn("cannot save the retained messages", "err", err)
	}
}
