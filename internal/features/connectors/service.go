package connectors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/origin"
)

// reportTimeout keeps an unresponsive node from delaying a listing.
const reportTimeout = 3 * time.Second

var reportMethod = noderpc.Method[struct{}, []Report]{Name: "connectors"}

// Serve answers the status requests of other nodes.
func (m *Manager) Serve(nodes *noderpc.Nodes) {
	reportMethod.Handle(nodes, func(context.Context, struct{}) ([]Report, error) { return m.Reports(), nil })
}

// Service manages the connectors of the whole cluster.
type Service struct {
	// Isolated reports whether the cluster is an isolated copy, which runs no connectors. It may be nil.
	Isolated func() bool
	// Paused reports whether the cluster is restored and not yet resumed. It may be nil.
	Paused func() bool

	Settings Documents
	Feed     Feed
	Nodes    *noderpc.Nodes
	Peers    func() []string // the reachable nodes, including this one
}

// List returns the connectors of one direction, sorted by name.
func (s *Service) List(ctx context.Context, direction v1.ConnectorDirection) ([]v1.Connector, error) {
	texts := s.Settings.Texts(ctx, kind(direction))
	if len(texts) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var reports []Report
	for _, answer := range reportMethod.AskAll(ctx, s.Nodes, s.Peers(), struct{}{}) {
		reports = append(reports, answer.Value...)
	}
	slices.SortFunc(reports, func(a, b Report) int { return a.Started.Compare(b.Started) }) // during a move, the new node wins

	var list []v1.Connector
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		d, err := parse(id{direction, name}, texts[name])
		if err != nil {
			list = append(list, v1.Connector{Name: name, ConnectorStatus: v1.ConnectorStatus{State: v1.ConnectorFailing, LastError: err.Error()}})
			continue
		}
		c := d.describe()
		if s.Isolated != nil && s.Isolated() {
			c.Notice = "an isolated copy runs no connectors"
		} else if s.Paused != nil && s.Paused() {
			c.Notice = "the restored cluster runs no connectors until `sluice cluster resume --confirm`"
		}
		for _, r := range reports {
			if r.Direction == direction && r.Name == name && r.Updated == d.Updated {
				c.ConnectorStatus = r.Status
			}
		}
		list = append(list, c)
	}
	return list, nil
}

// Put creates or replaces a connector without waiting for it to connect. ErrInvalid names the invalid fields.
func (s *Service) Put(ctx context.Context, direction v1.ConnectorDirection, name string, cfg v1.ConnectorConfig) (v1.Connector, error) {
	now := clock.Now()
	d := &definition{id: id{direction, name}, ConnectorConfig: cfg, Updated: v1.Time(now.UnixMicro())}
	d.Origin = origin.For(s.Settings.Texts(ctx, kind(direction)), name)
	if err := cmp.Or(d.validate(), s.checkStreamIsFree(ctx, d)); err != nil {
		return v1.Connector{}, requestError{err, v1.ErrInvalid}
	}
	if direction == v1.ConnectorSink { // first, so that the sink never runs without a position
		create := func(ctx context.Context) error {
			return s.Feed.Create(ctx, d.consumer(), feed.Start(cfg.From != fromNow))
		}
		if err := settings.BeforeCommit(ctx, create); err != nil {
			return v1.Connector{}, fmt.Errorf("create the feed consumer of %s: %w", d.id, err)
		}
	}
	isNew := false
	err := s.Settings.Change(ctx, kind(direction), name, func(old string) (string, error) {
		isNew = old == ""
		if direction == v1.ConnectorSource && cfg.From == fromNow {
			d.From = now.UTC().Format(time.RFC3339Nano)
			// A partition without a committed offset still starts at the earlier time, or it would skip records.
			if before, err := parse(d.id, old); err == nil && before.group() == d.group() && before.Topic == d.Topic && before.Stream == d.Stream {
				d.From = before.From
			}
		}
		text, err := json.Marshal(d)
		return string(text), err
	})
	if errors.As(err, new(*settings.InvalidError)) {
		if isNew && direction == v1.ConnectorSink {
			_ = s.Feed.Delete(ctx, d.consumer()) // if this fails, the feed lists the consumer and its lag
		}
		err = requestError{err, v1.ErrInvalid}
	}
	if err != nil {
		return v1.Connector{}, err
	}
	return d.describe(), nil
}

// checkStreamIsFree refuses a second sink on a NATS stream. Sinks that already share one can still be changed.
func (s *Service) checkStreamIsFree(ctx context.Context, d *definition) error {
	texts := s.Settings.Texts(ctx, kind(d.direction))
	if before, err := parse(d.id, texts[d.name]); err == nil && before.sameTarget(d) {
		return nil
	}
	for name, text := range texts {
		if other, err := parse(id{d.direction, name}, text); err == nil && d.collidesWith(other) {
			return fmt.Errorf("%s already writes to stream %s, which accepts each record ID only once: give each sink its own stream", other.id, d.Stream)
		}
	}
	return nil
}

// Delete returns ErrNotFound if there is no such connector.
// Repeating it removes a feed consumer or checkpoint that a failed attempt has left.
func (s *Service) Delete(ctx context.Context, direction v1.ConnectorDirection, name string) error {
	i := id{direction, name}
	d := &definition{id: i}
	inUse := func(ctx context.Context) bool { // by a connector that had this name, or that the same transaction creates
		return origin.Find(s.Settings.Texts(ctx, kind(direction)), d.stateName()) != ""
	}
	err := s.Settings.Change(ctx, kind(direction), name, func(old string) (string, error) {
		d.Origin = origin.Of(old)
		if old == "" {
			return "", fmt.Errorf("%s: %w", i, v1.ErrNotFound)
		}
		return "", nil
	})
	known := err == nil || errors.Is(err, v1.ErrNotFound)
	if known && direction == v1.ConnectorSource {
		return settings.AfterCommit(ctx, func(ctx context.Context) error { // checkpoints change too often to be part of a transaction
			if inUse(ctx) {
				return err
			}
			return cmp.Or(s.Settings.Change(ctx, settings.Checkpoints, d.stateName(), func(string) (string, error) { return "", nil }), err)
		})
	}
	if !known || direction != v1.ConnectorSink || !validName.MatchString(name) {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error {
		if inUse(ctx) {
			return err
		}
		switch failed := s.Feed.Delete(ctx, d.consumer()); {
		case errors.Is(failed, v1.ErrNotFound):
			return err
		case failed != nil:
			return fmt.Errorf("delete the feed consumer of %s: %w", i, failed)
		}
		return nil
	})
}

// Undelivered returns an upper bound of the records that a sink has yet to deliver.
func (s *Service) Undelivered(ctx context.Context, sink string) (uint64, error) {
	text := s.Settings.Texts(ctx, kind(v1.ConnectorSink))[sink]
	c, err := s.Feed.Consumer(ctx, feed.SinkPrefix+origin.ID(sink, text))
	if errors.Is(err, v1.ErrNotFound) {
		return 0, nil
	}
	return c.Records, err
}

// Definitions returns the connectors of a direction with their secrets.
func (s *Service) Definitions(ctx context.Context, direction v1.ConnectorDirection) (map[string]v1.ConnectorConfig, error) {
	all := map[string]v1.ConnectorConfig{}
	for name, text := range s.Settings.Texts(ctx, kind(direction)) {
		d, err := parse(id{direction, name}, text)
		if d == nil { // an invalid definition can still be replaced
			return nil, err
		}
		all[name] = d.ConnectorConfig
	}
	return all, nil
}

// requestError has the text of one error and the HTTP status of another.
type requestError struct {
	error
	status error
}

func (e requestError) Is(target error) bool { return target == e.status }
