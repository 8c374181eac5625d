package watch

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Kind is the number of the component.
const Kind device.Kind = 17

// watchesMax is four times the rollouts that may run at once. Beyond it the oldest goes, which nobody has ended.
const watchesMax = 128

// The requests. The numbers are in the log.
const (
	opBegin = 1
	opEnd   = 2
)

// Executions are those of the shard's jobs. They are implemented by the State of package internal/features/jobs/state.
type Executions interface {
	Execution(job, device string) (jobstate.Execution, bool)
	Walk(job, after string, visit func(jobstate.Execution)) (next string)
}

// State has the watches of a shard.
type State struct {
	devices *device.Registry
	fleet   *targets.Fleet
	jobs    Executions
	watches []*watch // the oldest first
}

type watch struct {
	job       string
	ignored   []string           // patterns of sensors, in lower case
	anomalies map[string]anomaly // the latest, by device
}

type anomaly struct {
	at     int64 // microseconds, of receipt
	sensor string
}

// New returns the component before the first rollout.
func New(devices *device.Registry, fleet *targets.Fleet, jobs Executions) *State {
	return &State{devices: devices, fleet: fleet, jobs: jobs}
}

// Begin is the request to note the anomalies of a job's devices from now on, except for those of sensors that match a
// pattern of path.Match, in any case. The job need not exist yet.
func Begin(job string, ignored []string) []byte {
	return appendHead(append(device.Request(Kind, feature.Management), opBegin), job, ignored)
}

// End is the request to forget them.
func End(job string) []byte {
	return appendHead(append(device.Request(Kind, feature.Management), opEnd), job, nil)
}

func appendHead(b []byte, job string, ignored []string) []byte {
	b = wire.AppendUint(wire.AppendString(b, job), uint64(len(ignored)))
	for _, pattern := range ignored {
		b = wire.AppendString(b, strings.ToLower(pattern))
	}
	return b
}

func readHead(r *wire.Reader) *watch {
	w := &watch{job: r.String(), anomalies: map[string]anomaly{}}
	for range r.Count(1) {
		w.ignored = append(w.ignored, r.String())
	}
	return w
}

// Apply implements device.Component.
func (s *State) Apply(_ device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	op, w := r.Byte(), readHead(r)
	if r.Err() != nil || op != opBegin && op != opEnd {
		return nil, fmt.Errorf("decode rollout watch request: %w", device.ErrInvalid)
	}
	switch old := s.find(w.job); {
	case op == opEnd:
		s.watches = slices.DeleteFunc(s.watches, func(x *watch) bool { return x == old })
	case old == nil:
		s.watches = append(s.watches[max(0, len(s.watches)+1-watchesMax):], w)
	default:
		old.ignored = w.ignored
	}
	return nil, nil
}

func (s *State) find(job string) *watch {
	for _, w := range s.watches {
		if w.job == job {
			return w
		}
	}
	return nil
}

// Listens implements anomalies.Listener.
func (s *State) Listens() bool { return !s.Empty() }

// Anomalous implements anomalies.Listener.
func (s *State) Anomalous(dev uint32, sensor string, received int64) {
	id := s.devices.Devices.Peek(dev).ID
	for _, w := range s.watches {
		if _, ok := s.jobs.Execution(w.job, id); ok && received >= w.anomalies[id].at && !w.ignores(sensor) {
			w.anomalies[id] = anomaly{received, sensor}
		}
	}
}

func (w *watch) ignores(sensor string) bool {
	flat := func(s string) string { return strings.ReplaceAll(s, "/", "\x00") } // a * is to cover a / too
	return slices.ContainsFunc(w.ignored, func(pattern string) bool {
		ok, _ := path.Match(flat(pattern), flat(strings.ToLower(sensor)))
		return ok
	})
}

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	for _, w := range s.watches {
		delete(w.anomalies, id)
	}
}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.watches) == 0 }

// Due implements device.Component: a watch waits for nothing.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// View implements device.Component. It copies what there is, which is little unless a rollout is about to be halted.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	v := make(view, len(s.watches))
	for i, w := range s.watches {
		v[i] = watch{w.job, w.ignored, maps.Clone(w.anomalies)}
	}
	return v, 1
}

type view []watch

// Release implements device.View.
func (view) Release() {}

// Write implements device.View.
func (v view) Write(out device.Writer) error {
	b := wire.AppendUint(nil, uint64(len(v)))
	for _, w := range v {
		b = wire.AppendUint(appendHead(b, w.job, w.ignored), uint64(len(w.anomalies)))
		for _, id := range slices.Sorted(maps.Keys(w.anomalies)) {
			b = wire.AppendString(wire.AppendInt(wire.AppendString(b, id), w.anomalies[id].at), w.anomalies[id].sensor)
		}
	}
	return out.Section(b)
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, in device.Reader) error {
	return in.Section("rollout watches", func(r *wire.Reader) error {
		for range r.Count(3) {
			w := readHead(r)
			for range r.Count(3) {
				id := r.String()
				w.anomalies[id] = anomaly{r.Int(), r.String()}
			}
			s.watches = append(s.watches, w)
		}
		return nil
	})
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	if !m.Common {
		return
	}
	for _, was := range from.(*State).watches {
		w := s.find(was.job)
		if w == nil {
			w = &watch{job: was.job, ignored: was.ignored, anomalies: map[string]anomaly{}}
			s.watches = append(s.watches, w)
		}
		for id, a := range was.anomalies {
			if m.Has(id) {
				w.anomalies[id] = a
			}
		}
	}
}
