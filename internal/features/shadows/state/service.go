package state

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards reaches the leaders of shards. It is implemented by *route.Router.
type Shards interface {
	Once(ctx context.Context, id telemetry.ShardID, number device.ID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
}

// Config is what an operator decides.
type Config struct {
	BytesMax int  // of desired and reported together, as JSON without white space
	History  bool // numbers and Booleans of updates become readings of the device
}

// Deps is what a Service needs of its node. None of the functions blocks.
type Deps struct {
	Shards Shards
	Count  func() uint32 // of the shards; 0 until the cluster exists
	NoRoom func() string // why no new data is taken; "" if it is
	Ingest func(p *telemetry.Publish, done func(telemetry.Result))

	// BytesMax raises Config.BytesMax for some shadows. It may be nil.
	BytesMax func(ID) int
	// WithheldBefore is that of State, for ReadAsDevice. It may be nil.
	WithheldBefore func() int64
}

// Service reads and changes shadows from any node. All methods may be called from any goroutine.
type Service struct {
	cfg      Config
	deps     Deps
	requests *prometheus.CounterVec
}

// NewService returns one. reg may be nil.
func NewService(reg prometheus.Registerer, cfg Config, deps Deps) *Service {
	s := &Service{cfg, deps, promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_shadow_requests_total", Help: "Shadow requests received by this node, by outcome.",
	}, []string{"operation", "outcome"})}
	for _, op := range []Operation{Get, Update, Delete} {
		s.requests.WithLabelValues(op.String(), "accepted")
	}
	return s
}

// Call is what somebody asks of a shadow.
type Call struct {
	Operation Operation
	ID        ID
	Payload   []byte  // as AWS IoT Core has it
	Version   *uint64 // it happens only at this version, as with one in the payload of an update
	Writer    string  // who asks, for people
	Key       string  // an idempotency key, or ""

	// Over MQTT: rejections and the answer to Get are published, too.
	Published bool
	Client    string
	Packet    uint16
	Again     bool // the client says that it has sent this before
}

// Answer is what is published on /accepted, and the version in it.
type Answer struct {
	Document []byte
	Version  uint64
}

// Do brings a call into the log of its shard, once. An *Error says that it is rejected; after any other error the outcome
// is not known. The answer to Get is only published: Read returns one.
func (s *Service) Do(ctx context.Context, c *Call) (Answer, error) {
	r := s.request(c)
	o, err := outcome{rejected: r.rejected}, error(nil)
	if r.rejected == nil || r.published {
		o, err = s.propose(ctx, r)
	}
	if err == nil && o.rejected != nil {
		err = o.rejected
	}
	if err == nil && r.op == Update && s.cfg.History {
		err = s.record(ctx, r, o)
	}
	if s.count(r.op, o.repeat, err); err != nil || r.op == Get {
		return Answer{}, err
	}
	return Answer{r.accepted(o), o.version}, nil
}

// request makes an entry of a call, with what is wrong with it as far as that can be told here.
func (s *Service) request(c *Call) *request {
	r := &request{op: c.Operation, id: c.ID, published: c.Published, writer: c.Writer, bytesMax: s.cfg.BytesMax}
	if s.deps.BytesMax != nil {
		r.bytesMax = max(r.bytesMax, s.deps.BytesMax(c.ID))
	}
	if c.Version != nil {
		r.conditional, r.version = true, *c.Version
	}
	if r.rejected = r.parse(c.Payload); r.rejected == nil {
		r.rejected = c.ID.check()
	}
	if r.rejected != nil || r.op == Get {
		return r
	}
	if r.identity = identify(c, r.token); r.op == Delete {
		return r
	}
	if size := nothing().patched(r.patch, &stamp{}).size(); size > r.bytesMax {
		r.rejected = tooLarge(size, r.bytesMax)
	} else if why := s.deps.NoRoom(); why != "" {
		r.rejected = &Error{http.StatusServiceUnavailable, "Service unavailable: " + why}
	}
	return r
}

func (s *Service) shardOf(thing string) (telemetry.ShardID, error) {
	n := s.deps.Count()
	if n == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return telemetry.ShardOf(thing, n), nil
}

func (s *Service) propose(ctx context.Context, r *request) (outcome, error) {
	home, err := s.shardOf(r.id.Thing)
	if err != nil {
		return outcome{}, err
	}
	response, err := s.deps.Shards.Once(ctx, home, device.ID{}, r.encode())
	if errors.Is(err, device.ErrForgotten) {
		err = fmt.Errorf("%w: %w", err, store.ErrUnavailable)
	}
	if err != nil {
		return outcome{}, fmt.Errorf("%s the shadow of %s: %w", r.op, r.id.Thing, err)
	}
	return decodeOutcome(response)
}

func (s *Service) query(ctx context.Context, what byte, id ID, n uint64) ([]byte, error) {
	if err := id.check(); err != nil {
		return nil, err
	}
	home, err := s.shardOf(id.Thing)
	if err != nil {
		return nil, err
	}
	return s.deps.Shards.Query(ctx, home, Kind, question(what, id, n))
}

func (s *Service) count(op Operation, repeat bool, err error) {
	what := "accepted"
	if rejected := (*Error)(nil); errors.As(err, &rejected) {
		what = strconv.Itoa(rejected.Code)
	} else if err != nil {
		what = "unknown"
	} else if repeat {
		what = "repeat"
	}
	s.requests.WithLabelValues(op.String(), what).Inc()
}

// Read returns a shadow as it is at some moment of the call, or an *Error. With writers, its metadata says who has written
// each field.
func (s *Service) Read(ctx context.Context, id ID, writers bool) (Answer, error) {
	return s.read(ctx, id, writers, 0)
}

// ReadAsDevice is Read without the desired values that a hold withholds.
func (s *Service) ReadAsDevice(ctx context.Context, id ID, writers bool) (Answer, error) {
	if s.deps.WithheldBefore == nil {
		return s.Read(ctx, id, writers)
	}
	return s.read(ctx, id, writers, s.deps.WithheldBefore())
}

func (s *Service) read(ctx context.Context, id ID, writers bool, withheldBefore int64) (a Answer, err error) {
	defer func() { s.count(Get, false, err) }()
	record, err := s.query(ctx, askRecord, id, 0)
	if err != nil {
		return a, err
	} else if len(record) == 0 || record[0]&flagDeleted != 0 {
		return a, id.notFound()
	}
	d, err := decodeDocument(record)
	if err != nil {
		return a, fmt.Errorf("decode the shadow of %s: %w", id.Thing, err)
	}
	metadata := asMetadata
	if writers {
		metadata = asWriters
	}
	return Answer{d.told(withheldBefore).whole(clock.Micros(time.Now()), "", metadata), d.version}, nil
}

// Names lists named shadows of a thing in order, those behind a name if one is given.
func (s *Service) Names(ctx context.Context, thing, after string, limit int) ([]string, error) {
	b, err := s.query(ctx, askNames, ID{thing, after}, uint64(limit))
	names, in := []string{}, wire.NewReader(b)
	for in.Len() > 0 {
		names = append(names, in.String())
	}
	return names, errors.Join(err, in.Err())
}

// Remind sends a client the delta of a shadow, or with all those of the named shadows of its thing. Where there is none,
// the log does not hear of it.
func (s *Service) Remind(ctx context.Context, id ID, all bool, client string) error {
	if id.check() != nil {
		return nil // there is no such shadow
	}
	n := uint64(0)
	if all {
		n = 1
	}
	differs, err := s.query(ctx, askDiffers, id, n)
	if err != nil || !wire.NewReader(differs).Bool() {
		return err
	}
	o, err := s.propose(ctx, &request{op: remind, id: id, all: all, writer: client})
	if err == nil && o.rejected != nil { // the client has been told, and would fare no better if it came again
		s.count(remind, false, o.rejected)
	}
	return err
}

// Rejection is what is published on /rejected, for a call that cannot reach the log.
func Rejection(c *Call, e *Error) []byte {
	r := request{op: Get}
	_ = r.parse(c.Payload) // for its token, if it has one
	return e.message(clock.Micros(time.Now()), r.token)
}
