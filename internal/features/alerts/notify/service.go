package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/catchup"
	"github.com/sluice-iot/sluice/internal/lib/origin"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards reaches the leaders of shards. It is implemented by *route.Router.
type Shards interface {
	Peek(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
}

// Meta is the meta group. It is implemented by *meta.Meta.
type Meta interface {
	settings.Group
	IsLeader() bool
	Leader() string // peer id, or ""
}

// Deps are the parts of the node that the service uses.
type Deps struct {
	// ConsoleURL is the address of this node's console, for links; "" omits them.
	ConsoleURL string

	Node     telemetry.NodeID
	Nodes    *noderpc.Nodes
	Meta     Meta
	Settings *settings.Settings
	Shards   Shards
	Keys     secretbox.Keyring
	Now      func() time.Time
	Webhook  Webhook // nil if this node does not configure one
	// Alarms returns the alarms of the whole cluster, also while shards, the store or the meta group are down.
	Alarms func(context.Context) ([]alarm.Alarm, error)
	// Suspected reports whether a node sees the cause of an alarm that it has not raised yet. It may be nil.
	Suspected func(context.Context, alarm.Code) bool
	// UnsavedFile keeps the notifications of cluster alarms while there is no quorum; "" is none.
	UnsavedFile string
	// StandsIn reports whether this node sends the cluster alarms if the meta group has no leader. It should be true for one
	// of the nodes that can reach each other.
	StandsIn func() bool
}

// Service manages and sends notifications. All methods may be called from any goroutine, Run once.
type Service struct {
	logger  *slog.Logger
	metrics *metrics
	deps    Deps
	parsed  atomic.Pointer[config]
	changes atomic.Uint64 // rises when an alert has changed in any shard
	alarms  *clusterAlarms
	sends   atomic.Bool // this node leads or stands in

	builtIn   atomic.Pointer[receiver] // nil unless this node leads and has found a Webhook
	noBuiltIn atomic.Bool              // all nodes have answered that they have none

	mu          sync.Mutex
	workers     map[string]*worker // by receiver; empty unless this node sends
	shardStates []*shardState      // empty unless this node leads
}

var (
	askStatus  = noderpc.Method[struct{}, map[string]alertapi.ReceiverStatus]{Name: "notify-status"}
	askTest    = noderpc.Method[string, alertapi.ReceiverTest]{Name: "notify-test"}
	askBuiltIn = noderpc.Method[struct{}, *alertapi.Receiver]{Name: "notify-built-in"}
)

// New returns a service that answers other nodes at once, and sends while Run runs.
func New(logger *slog.Logger, reg prometheus.Registerer, deps Deps) *Service {
	s := &Service{logger: logger, metrics: newMetrics(reg), deps: deps, workers: map[string]*worker{}}
	s.parsed.Store(&config{})
	s.alarms = newClusterAlarms(s)
	askStatus.Handle(deps.Nodes, func(context.Context, struct{}) (map[string]alertapi.ReceiverStatus, error) { return s.statuses(), nil })
	askTest.Handle(deps.Nodes, s.test)
	askBuiltIn.Handle(deps.Nodes, s.describeBuiltIn)
	s.serveWebhook()
	return s
}

// NewValidator returns a service that only edits receivers in transactions that are never committed.
func NewValidator(meta Meta, documents *settings.Settings, keys secretbox.Keyring) *Service {
	return &Service{deps: Deps{Meta: meta, Settings: documents, Keys: keys, Now: time.Now}}
}

// classified has the text of one error, and also matches another.
type classified struct {
	error
	class error
}

func (e classified) Is(target error) bool { return target == e.class }

func invalid(err error) error { return classified{err, device.ErrInvalid} }

func (s *Service) available() error {
	if s.deps.Meta.State().Shards == 0 {
		return &apitype.UnavailableError{Reason: "the cluster is not initialised"}
	}
	return nil
}

// builtInReceiver returns nil if there is none, or if the leader does not respond.
func (s *Service) builtInReceiver(ctx context.Context) *alertapi.Receiver {
	leader := s.deps.Meta.Leader()
	if leader == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	r, _ := askBuiltIn.Ask(ctx, s.deps.Nodes, leader, struct{}{})
	return r
}

func (s *Service) change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error {
	err := s.deps.Settings.Change(ctx, kind, name, edit)
	if errors.As(err, new(*settings.InvalidError)) {
		return invalid(err)
	}
	return err
}

func (s *Service) remove(ctx context.Context, kind, noun, name string) error {
	return s.change(ctx, kind, name, func(old string) (string, error) {
		if old == "" {
			return "", fmt.Errorf("%s %.140q: %w", noun, name, device.ErrNotFound)
		}
		return "", nil
	})
}

// Receivers implements alerts.Notifications.
func (s *Service) Receivers(ctx context.Context) (out []alertapi.Receiver, _ error) {
	texts := s.deps.Settings.Texts(ctx, receiversKind)
	var statuses map[string]alertapi.ReceiverStatus
	if leader := s.deps.Meta.Leader(); leader != "" && len(texts) > 0 {
		ctx, cancel := context.WithTimeout(ctx, shardTimeout)
		defer cancel()
		statuses, _ = askStatus.Ask(ctx, s.deps.Nodes, leader, struct{}{}) // the list shows that the status is missing
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		var doc document
		if err := json.Unmarshal([]byte(texts[name]), &doc); err != nil {
			return nil, fmt.Errorf("decode receiver %s: %w", name, err)
		}
		r := alertapi.Receiver{Name: name, ReceiverSettings: doc.ReceiverSettings, Destination: doc.Destination}
		if status, ok := statuses[name]; ok {
			r.Status = &status
		}
		out = append(out, r)
	}
	if r := s.builtInReceiver(ctx); r != nil {
		out = append(out, *r)
	}
	return out, nil
}

// PutReceiver implements alerts.Notifications.
func (s *Service) PutReceiver(ctx context.Context, name string, req alertapi.ReceiverRequest) (alertapi.Receiver, error) {
	if !telemetry.ValidDeviceID(name) {
		return alertapi.Receiver{}, invalid(fmt.Errorf("invalid receiver name %.140q: use letters, digits and . _ : @ = ~ -", name))
	}
	if err := s.available(); err != nil {
		return alertapi.Receiver{}, err
	}
	var r *receiver
	err := s.change(ctx, receiversKind, name, func(text string) (_ string, err error) {
		req := req
		if old, err := openReceiver(s.deps.Keys, name, text); err == nil {
			inherit(&req, old)
		}
		if r, err = newReceiver(name, req); err != nil {
			return "", invalid(err)
		}
		if _, unused := pemfile.Certificates([]byte(r.CA)); len(unused) > 0 {
			return "", invalid(fmt.Errorf("ca: %w", errors.Join(unused...)))
		}
		return r.seal(s.deps.Keys)
	})
	if err != nil {
		return alertapi.Receiver{}, err
	}
	return alertapi.Receiver{Name: name, ReceiverSettings: r.ReceiverSettings, Destination: r.destination()}, s.awaitReceiver(ctx, s.storedID(ctx, name), true)
}

// RemoveReceiver implements alerts.Notifications.
func (s *Service) RemoveReceiver(ctx context.Context, name string) error {
	id := s.storedID(ctx, name)
	err := s.remove(ctx, receiversKind, "receiver", name)
	if err == nil {
		return s.awaitReceiver(ctx, id, false)
	} else if name == builtInName && errors.Is(err, device.ErrNotFound) && s.builtInReceiver(ctx) != nil {
		return invalid(errors.New("this receiver is built in: remove alerts.webhook from the configuration of every node"))
	}
	return err
}

func (s *Service) storedID(ctx context.Context, name string) string {
	return origin.ID(name, s.deps.Settings.Texts(ctx, receiversKind)[name])
}

// awaitReceiver gives the shards a few seconds to learn of a change, so that the caller's next alert counts. A shard without a
// leader follows later, so none that is behind is an error.
func (s *Service) awaitReceiver(ctx context.Context, name string, present bool) error {
	ask := func(ctx context.Context) (progress catchup.Progress[int]) {
		var mu sync.Mutex
		inParallel(ctx, int(s.deps.Meta.State().Shards), func(ctx context.Context, id int) {
			status, err := s.shardStatus(ctx, telemetry.ShardID(id))
			mu.Lock()
			defer mu.Unlock()
			if err != nil || slices.Contains(status.Receivers, name) != present {
				progress.Behind = append(progress.Behind, id)
			}
		})
		return progress
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error {
		_, err := catchup.Await(ctx, shardTimeout, ask)
		return err
	})
}

// Definitions returns the stored receivers with their secrets. One that cannot be decrypted has none.
func (s *Service) Definitions(ctx context.Context) (map[string]alertapi.ReceiverRequest, error) {
	all := map[string]alertapi.ReceiverRequest{}
	for name, text := range s.deps.Settings.Texts(ctx, receiversKind) {
		var req alertapi.ReceiverRequest
		if r, err := openReceiver(s.deps.Keys, name, text); err == nil {
			req = r.ReceiverRequest
		} else if err := json.Unmarshal([]byte(text), &req.ReceiverSettings); err != nil {
			return nil, fmt.Errorf("decode receiver %s: %w", name, err)
		}
		all[name] = req
	}
	return all, nil
}

// TestReceiver implements alerts.Notifications. The test comes from the node that sends notifications, because firewalls and
// trusted CAs may differ between nodes.
func (s *Service) TestReceiver(ctx context.Context, name string) (alertapi.ReceiverTest, error) {
	if s.deps.Settings.Texts(ctx, receiversKind)[name] == "" && (name != builtInName || s.builtInReceiver(ctx) == nil) {
		return alertapi.ReceiverTest{}, fmt.Errorf("receiver %.140q: %w", name, device.ErrNotFound)
	}
	leader := s.deps.Meta.Leader()
	if leader == "" {
		return alertapi.ReceiverTest{}, &apitype.UnavailableError{Reason: "the cluster has no leader, so no node sends notifications"}
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout+shardTimeout)
	defer cancel()
	result, err := askTest.Ask(ctx, s.deps.Nodes, leader, name)
	if err != nil {
		return result, &apitype.UnavailableError{Reason: "the node that sends notifications did not respond", Err: err}
	}
	return result, nil
}

func (s *Service) test(ctx context.Context, name string) (alertapi.ReceiverTest, error) {
	result := alertapi.ReceiverTest{Node: string(s.deps.Node)}
	text := s.deps.Meta.State().Settings[receiversKind].Texts[name]
	r, err := openReceiver(s.deps.Keys, name, text)
	if err == nil {
		r.nodeURL = s.deps.ConsoleURL
	}
	if configured := s.builtIn.Load(); text == "" && name == builtInName && configured != nil {
		r, err = configured, nil
	}
	if err != nil {
		result.Response = "cannot read the receiver: " + err.Error()
		return result, nil
	}
	now := s.deps.Now()
	out := r.send(ctx, []alertlog.Item{testItem(now)}, now)
	result.Delivered, result.Response = out.delivered && !out.partial, out.response
	return result, nil
}

func (s *Service) reports() map[string]report {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]report{}
	for name, w := range s.workers {
		out[name] = *w.published.Load()
	}
	return out
}

func (s *Service) statuses() map[string]alertapi.ReceiverStatus {
	out := map[string]alertapi.ReceiverStatus{}
	for name, r := range s.reports() {
		out[name] = r.ReceiverStatus
	}
	return out
}
