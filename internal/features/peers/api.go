package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
)

const (
	askTimeout   = 3 * time.Second
	bandStepsMax = 2000
)

type sampleRequest struct{ Name, Device, Sensor string }

var (
	statusMethod = noderpc.Method[struct{}, map[string]v1.PeerStatus]{Name: "peers"}
	sampleMethod = noderpc.Method[sampleRequest, *sample]{Name: "peer-sample"}
)

func (s *Service) localStatus(context.Context, struct{}) (map[string]v1.PeerStatus, error) {
	all := map[string]v1.PeerStatus{}
	for _, w := range s.running() {
		var status v1.PeerStatus
		if r := w.result.Load(); r != nil {
			status = r.status
		}
		if f := w.failure.Load(); f != nil {
			status.LastError = f.text
		}
		all[w.name] = status
	}
	return all, nil
}

func (s *Service) localSample(_ context.Context, q sampleRequest) (of *sample, _ error) {
	for _, w := range s.running() {
		if r := w.result.Load(); r != nil && (w.name == q.Name || of == nil && w.subject.Source == peers.SourcePrefix+q.Name) {
			of = r.sampleFor(q.Device, cmp.Or(q.Sensor, w.Sensors[0]))
		}
	}
	return of, nil
}

func (s *Service) current(ctx context.Context) (*detection.Settings, error) {
	return detection.Parse(s.Control.Documents.Texts(ctx, detection.Kind)[detection.Document])
}

// List returns all comparisons.
func (s *Service) List(ctx context.Context) (list []v1.Peers, err error) {
	current, err := s.current(ctx)
	if err != nil || len(current.Peers) == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	statuses := map[string]v1.PeerStatus{}
	for _, answer := range statusMethod.AskAll(ctx, s.Nodes, s.Peers(), struct{}{}) {
		maps.Copy(statuses, answer.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(current.Peers)) {
		list = append(list, v1.Peers{Name: name, PeerComparison: v1.PeerComparison(current.Peers[name]), PeerStatus: statuses[name]})
	}
	return list, nil
}

// change runs a change of the settings, and classifies its error.
func (s *Service) change(do func() error) error {
	err := do()
	if !errors.Is(err, v1.ErrInvalid) && (errors.Is(err, device.ErrInvalid) || errors.As(err, new(*settings.InvalidError))) {
		return fmt.Errorf("%w: %w", v1.ErrInvalid, err)
	}
	return err
}

// Set creates or replaces a comparison.
func (s *Service) Set(ctx context.Context, name string, c v1.PeerComparison) error {
	if _, err := filter.ParseSelector(c.Where); err != nil && c.Where != "" {
		return fmt.Errorf("%w: where: %w", v1.ErrInvalid, err)
	}
	return s.change(func() error { return s.Control.SetComparison(ctx, name, new(peers.Comparison(c))) })
}

// SetMinChange sets the smallest difference that a comparison reports.
func (s *Service) SetMinChange(ctx context.Context, sensor string, change float64) error {
	return s.change(func() error { return s.Control.SetMinChange(ctx, sensor, change) })
}

// Delete also closes the alerts of the comparison.
// A repeated call still closes the alerts that a failed one has left.
func (s *Service) Delete(ctx context.Context, name string) error {
	current, err := s.current(ctx)
	if err != nil {
		return err
	}
	if _, exists := current.Peers[name]; !exists {
		return cmp.Or(s.closeOrphans(ctx, name), fmt.Errorf("comparison %.80q: %w", name, v1.ErrNotFound))
	}
	if err := s.Control.SetComparison(ctx, name, nil); err != nil {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error { return s.closeOrphans(ctx, current.ComparisonID(name)) })
}

// closeOrphans closes the alerts with the ID of a comparison, unless it still exists under any name.
func (s *Service) closeOrphans(ctx context.Context, id string) error {
	current, err := s.current(ctx)
	if err != nil || current.HasComparisonID(id) {
		return err
	}
	return s.closeAll(ctx, id)
}

// Band takes a period in microseconds.
func (s *Service) Band(ctx context.Context, name, device, sensor string, from, to int64) (band v1.PeerBand, err error) {
	ask, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var of *sample
	for _, answer := range sampleMethod.AskAll(ask, s.Nodes, s.Peers(), sampleRequest{name, device, sensor}) {
		of = cmp.Or(of, answer.Value)
	}
	if of == nil {
		return band, fmt.Errorf("peers of %s in comparison %.80q: %w; see sluice peers list", device, name, v1.ErrNotFound)
	}
	last := of.Subject.StepOf(min(to-1, now()))
	first := last - 3*peers.Window + 1
	if from != math.MinInt64 {
		first = min(of.Subject.StepOf(from), last)
	}
	if last-first >= bandStepsMax {
		return band, fmt.Errorf("%w: the period has more than %d steps", v1.ErrInvalid, bandStepsMax)
	}
	h, err := s.history(ctx, of, first, last)
	if err != nil {
		return band, err
	}
	own := map[int64]float64{}
	r := request{aggregate.Selection{IDs: []string{device}}, []string{of.Subject.Sensor}, first, last}
	_, err = s.read(ctx, &of.Subject, r, func(_, _ string, step int64, c peers.Cell) { own[step] = c.Mean })
	band = v1.PeerBand{Group: of.Subject.Label, Steps: []v1.PeerBandStep{}}
	for _, step := range slices.Sorted(maps.Keys(h.Bands)) {
		value, reported := own[step]
		if !reported {
			value = math.NaN()
		}
		low, high := h.Bands[step].Range()
		band.Steps = append(band.Steps, v1.PeerBandStep{
			Time: v1.Time(step*h.Step + h.Step/2), Value: v1.Float(value), Median: v1.Float(h.Bands[step].Mean), Low: v1.Float(low), High: v1.Float(high),
		})
	}
	return band, err
}
