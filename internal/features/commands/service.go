package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards finds the leaders of shards and asks them. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error)
	Targets(ctx context.Context, set targetspec.Set) ([]string, error)
}

// Cluster returns the number of shards, or 0 before the cluster is initialised. It does not block.
type Cluster func() uint32

// Service is the commands of the whole cluster as one node serves them.
type Service struct {
	logger  *slog.Logger
	metrics *metrics
	shards  Shards
	cluster Cluster

	mappings Mappings // may be nil

	mu    sync.Mutex
	lanes map[telemetry.ShardID]*lane
}

// New returns a service.
func New(logger *slog.Logger, reg prometheus.Registerer, shards Shards, cluster Cluster) *Service {
	return &Service{logger: logger, metrics: newMetrics(reg), shards: shards, cluster: cluster, lanes: map[telemetry.ShardID]*lane{}}
}

// callMax is how long one request to a shard may take, with an election in between.
const callMax = 15 * time.Second

// count is the number of shards.
func (s *Service) count() (uint32, error) {
	shards := s.cluster()
	if shards == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return shards, nil
}

func (s *Service) call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	return s.shards.Call(ctx, id, request)
}

// callHome proposes a request to the shard of a device.
func (s *Service) callHome(ctx context.Context, dev string, request []byte) ([]byte, error) {
	n, err := s.count()
	if err != nil {
		return nil, err
	}
	return s.call(ctx, telemetry.ShardOf(dev, n), request)
}

// ask puts a question to the shard of a device, or to all shards if dev is "".
func (s *Service) ask(ctx context.Context, dev string, question []byte) (map[telemetry.ShardID][]byte, error) {
	n, err := s.count()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	if dev == "" {
		return s.shards.QueryAll(ctx, commandstate.Kind, question)
	}
	home := telemetry.ShardOf(dev, n)
	response, err := s.shards.Query(ctx, home, commandstate.Kind, question)
	return map[telemetry.ShardID][]byte{home: response}, err
}

// eachShard does something for all shards at once, and returns the first error.
func eachShard(n uint32, do func(telemetry.ShardID) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for id := range n {
		all.Go(func() { errs[id] = do(telemetry.ShardID(id)) })
	}
	all.Wait()
	if at := slices.IndexFunc(errs, func(err error) bool { return err != nil }); at >= 0 {
		return errs[at]
	}
	return nil
}

// Send gives a device a command. c is the one of its id that the device has afterwards, or nil.
func (s *Service) Send(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, dev string) (_ commandstate.Outcome, c *commandstate.Command, _ error) {
	response, err := s.callHome(ctx, dev, commandstate.Send(spec, timeout, []string{dev}))
	if err != nil {
		return 0, nil, err
	}
	outcomes, c, err := s.readSent(response, 1)
	if err != nil {
		return 0, nil, err
	}
	return outcomes[0], c, nil
}

func (s *Service) readSent(response []byte, devices int) ([]commandstate.Outcome, *commandstate.Command, error) {
	outcomes, c, err := commandstate.ReadSent(response)
	if err != nil || len(outcomes) != devices {
		return nil, nil, errors.Join(fmt.Errorf("decode the outcomes of %d commands", devices), err)
	}
	s.metrics.count(outcomes)
	return outcomes, c, nil
}

// SendAll gives a command to the devices that a set selects now, and returns them with the outcome of each. After an error some
// have it.
func (s *Service) SendAll(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, set targetspec.Set) (devices []string, outcomes []commandstate.Outcome, _ error) {
	n, err := s.count()
	if err != nil {
		return nil, nil, err
	}
	selecting, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	if devices, err = s.shards.Targets(selecting, set); err != nil {
		return nil, nil, err
	}
	places := make([][]int, n)
	for i, id := range devices {
		home := telemetry.ShardOf(id, n)
		places[home] = append(places[home], i)
	}
	outcomes = make([]commandstate.Outcome, len(devices))
	return devices, outcomes, eachShard(n, func(home telemetry.ShardID) error {
		for batch := range slices.Chunk(places[home], commandstate.BatchMax) {
			ids := make([]string, len(batch))
			for i, at := range batch {
				ids[i] = devices[at]
			}
			response, err := s.call(ctx, home, commandstate.Send(spec, timeout, ids))
			if err != nil {
				return err
			}
			got, _, err := s.readSent(response, len(batch))
			if err != nil {
				return err
			}
			for i, at := range batch {
				outcomes[at] = got[i]
			}
		}
		return nil
	})
}

// List returns the commands that q selects.
func (s *Service) List(ctx context.Context, q commandstate.Selection) (all []*commandstate.Command, _ error) {
	parts, err := s.ask(ctx, q.Device, q.Question())
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		list, err := commandstate.ReadCommands(part)
		if err != nil {
			return nil, fmt.Errorf("decode commands: %w", err)
		}
		all = append(all, list...)
	}
	slices.SortFunc(all, commandstate.Compare)
	return all[:min(len(all), q.Limit)], nil
}

// Count tells how far the commands of an id have come.
func (s *Service) Count(ctx context.Context, id string) (n commandstate.Counts, _ error) {
	n, _, err := s.CountFinal(ctx, id)
	return n, err
}

// CountFinal is Count, and also tells how many of the delivered commands have ended.
func (s *Service) CountFinal(ctx context.Context, id string) (n commandstate.Counts, final int, _ error) {
	parts, err := s.ask(ctx, "", commandstate.Count(id))
	if err != nil {
		return n, 0, err
	}
	for _, part := range parts {
		if err := n.Add(part); err != nil {
			return n, 0, fmt.Errorf("decode command counts: %w", err)
		}
		final += commandstate.ReadFinal(part)
	}
	return n, final, nil
}

// Cancel takes a command back if it waits, and with force if it is open. It returns the command as it is then, nil if there is none.
func (s *Service) Cancel(ctx context.Context, dev, id string, force bool) (*commandstate.Command, error) {
	response, err := s.callHome(ctx, dev, commandstate.Cancel(dev, id, force))
	if err != nil {
		return nil, err
	}
	list, err := commandstate.ReadCommands(response)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return list[0], nil
}

// CancelAll is Cancel for every device that has a command of the id.
func (s *Service) CancelAll(ctx context.Context, id string, force bool) error {
	n, err := s.count()
	if err != nil {
		return err
	}
	return eachShard(n, func(home telemetry.ShardID) error {
		for after := ""; ; {
			next, err := s.call(ctx, home, commandstate.CancelAll(id, after, force))
			if after = string(next); err != nil || after == "" {
				return err
			}
		}
	})
}
