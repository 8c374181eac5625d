package jobs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

const testShards = 4

// world is the components of some shards, without a log between them and the service, and a clock that the test moves.
type world struct {
	*Service
	t      *testing.T
	shards [testShards]*testShard

	mu      sync.Mutex
	clock   time.Time
	notices []device.Notice
	chance  *rand.Rand // not nil: requests are applied twice, late, or not at all, and responses are lost
	late    []func()
}

type testShard struct {
	sync.Mutex
	index      uint64
	components map[device.Kind]device.Component
	things     []*thing
}

type thing struct {
	filter.Device
	id         string
	attributes map[string]string
	retired    bool
}

func (d *thing) ID() string { return d.id }
func (d *thing) Attribute(key string) (string, bool) {
	value, ok := d.attributes[key]
	return value, ok
}

func (s *testShard) find(id string) *thing {
	if i := slices.IndexFunc(s.things, func(d *thing) bool { return d.id == id }); i >= 0 {
		return s.things[i]
	}
	return nil
}

func (s *testShard) Device(id string) (filter.Device, bool) { return s.find(id), s.find(id) != nil }
func (s *testShard) Retired(id string) bool                 { return s.find(id) != nil && s.find(id).retired }
func (s *testShard) Deleted(string) bool                    { return false }
func (s *testShard) Vitals(id string) targets.Vitals        { return targets.Vitals{Known: s.find(id) != nil} }
func (s *testShard) Scan(from targets.Cursor, n uint32, visit func(filter.Device)) targets.Cursor {
	to := min(int(from)+int(n), len(s.things))
	for _, d := range s.things[from:to] {
		visit(d)
	}
	if to == len(s.things) {
		return targets.Done
	}
	return targets.Cursor(to)
}

func (s *testShard) fresh(notify device.Notify) map[device.Kind]device.Component {
	return map[device.Kind]device.Component{jobstate.Kind: jobstate.New(targets.NewFleet(s), notify), catalog.Kind: catalog.New(notify)}
}

// newWorld has so many devices d-0000, ... in the group all. It is Monday, 4 January 2027, at noon.
func newWorld(t *testing.T, devices int) *world {
	w := &world{t: t, clock: time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)}
	w.Service = New(slog.New(slog.DiscardHandler), w, func() uint32 { return testShards }, w.time)
	for i := range w.shards {
		w.shards[i] = &testShard{}
		w.shards[i].components = w.shards[i].fresh(w.notify)
	}
	for i := range devices {
		w.set(id(i), telemetry.FleetGroup, "all")
	}
	return w
}

func id(i int) string { return fmt.Sprintf("d-%04d", i) }

func (w *world) time() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.clock
}

func (w *world) notify(_ device.At, n device.Notice) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notices = append(w.notices, n)
}

func (w *world) home(id string) *testShard { return w.shards[telemetry.ShardOf(id, testShards)] }

func (w *world) set(id, key, value string) {
	s := w.home(id)
	if s.find(id) == nil {
		s.things = append(s.things, &thing{id: id, attributes: map[string]string{}})
	}
	s.find(id).attributes[key] = value
}

func (w *world) at(s *testShard) device.At {
	s.index++
	return device.At{Index: s.index, Now: w.time().UnixMicro()}
}

var errLost = errors.New("lost")

func (w *world) Call(_ context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	e, err := device.ReadEntry(device.Stamp(request, 0))
	if err != nil {
		return nil, err
	}
	apply := func() ([]byte, error) {
		s := w.shards[id]
		s.Lock()
		defer s.Unlock()
		return s.components[e.Kind].Apply(w.at(s), e.Body)
	}
	fate := -1
	w.mu.Lock()
	if w.chance != nil {
		if fate = w.chance.IntN(20); fate == 0 {
			w.late = append(w.late, func() { _, _ = apply() })
		}
	}
	w.mu.Unlock()
	switch fate {
	case 0:
		return nil, errLost
	case 1:
		_, _ = apply()
		return nil, errLost
	case 2, 3:
		_, _ = apply()
	}
	return apply()
}

func (w *world) Query(_ context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error) {
	return w.shards[id].components[kind].Query(w.shards[id], request)
}

func (w *world) QueryAll(ctx context.Context, kind device.Kind, request []byte, _ ...telemetry.ShardID) (out map[telemetry.ShardID][]byte, err error) {
	out = map[telemetry.ShardID][]byte{}
	for id := telemetry.ShardID(0); id < testShards && err == nil; id++ {
		out[id], err = w.Query(ctx, id, kind, request)
	}
	return out, err
}

// pass moves the clock, and lets timers and the leader do what is due: twice, since a round reviews after its steps.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	w.mu.Lock()
	w.clock = w.clock.Add(d)
	w.mu.Unlock()
	for _, s := range w.shards {
		for c := s.components[jobstate.Kind]; c.Due(w.time().UnixMicro(), 0); {
			c.Tick(w.at(s), 0)
		}
	}
	for range 2 {
		if err := w.round(w.t.Context(), &pace{}, &pace{}); err != nil && !errors.Is(err, errLost) {
			w.t.Fatal(err)
		}
	}
}

// restart replaces every component by what its snapshot restores, whose snapshot has to be the same.
func (w *world) restart() {
	w.t.Helper()
	write := func(c device.Component) []byte {
		var b bytes.Buffer
		v, _ := c.View(nil, 0)
		w.ok(v.Write(device.Writer{W: &b}))
		return b.Bytes()
	}
	for _, s := range w.shards {
		next := s.fresh(w.notify)
		for kind, c := range next {
			before := write(s.components[kind])
			w.ok(c.Restore(1, device.Reader{R: bytes.NewReader(before)}))
			if !bytes.Equal(before, write(c)) {
				w.t.Fatalf("component %d is another one after a restart", kind)
			}
		}
		s.components = next
	}
}

func (w *world) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// create makes a job, for the group all unless it has other targets.
func (w *world) create(spec jobspec.Spec) jobspec.Job {
	w.t.Helper()
	if spec.Targets.Empty() && spec.After == nil {
		spec.Targets.Groups = []string{"all"}
	}
	if spec.Document == nil {
		spec.Document = []byte(`{"operation":"` + spec.ID + `"}`)
	}
	j, err := w.Create(w.t.Context(), spec)
	for errors.Is(err, errLost) {
		j, err = w.Create(w.t.Context(), spec)
	}
	w.ok(err)
	return j
}

func (w *world) job(id string) jobspec.Job {
	w.t.Helper()
	j, err := w.Get(w.t.Context(), id)
	w.ok(err)
	return j
}

func (w *world) is(id, status string, want jobspec.Counts) {
	w.t.Helper()
	if j := w.job(id); j.Status != status || j.Progress.Counts != want {
		w.t.Fatalf("job %s is %s (%s) with\n%+v, want %s with\n%+v", id, j.Status, j.Reason, j.Progress.Counts, status, want)
	}
}

func (w *world) holds(id string, want ...string) {
	w.t.Helper()
	has(w.t, strings.Join(w.job(id).Holds, "\n"), want...)
}

func has(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Fatalf("no %s in\n%s", part, got)
		}
	}
}

// with lists the devices of a job that have a status.
func (w *world) with(job string, status jobstate.Status) (ids []string) {
	w.t.Helper()
	list, err := w.Executions(w.t.Context(), job, Selection{Status: status, Limit: 1 << 20})
	w.ok(err)
	for i := range list {
		ids = append(ids, list[i].Device)
	}
	return ids
}

// call is what a device gets for a payload.
func (w *world) call(op jobstate.Op, device, job, payload string) string {
	w.t.Helper()
	reply, err := w.Answer(w.t.Context(), &Call{Op: op, Device: device, Job: job, Payload: []byte(payload)})
	w.ok(err)
	b, err := marshal(reply)
	w.ok(err)
	return string(b)
}

// says has devices update a job, which has to be accepted.
func (w *world) says(job, status string, devices ...string) {
	w.t.Helper()
	for _, d := range devices {
		if got := w.call(jobstate.Update, d, job, `{"status":"`+status+`"}`); strings.Contains(got, `"code"`) {
			w.t.Fatalf("%s says %s of %s: %s", d, status, job, got)
		}
	}
}

// heard takes the notices of devices so far, each as the end of its topic and the jobs in it.
func (w *world) heard() string {
	var out []string
	for _, n := range w.notices {
		var m struct {
			Jobs      map[string][]jobstate.Summary
			Execution jobstate.Summary
		}
		w.ok(json.Unmarshal(n.Payload, &m))
		line := n.Topic[strings.LastIndexByte(n.Topic, '/')+1:] + ":" + m.Execution.JobID
		for _, status := range slices.Sorted(maps.Keys(m.Jobs)) {
			for _, s := range m.Jobs[status] {
				line += status[:1] + s.JobID
			}
		}
		if strings.HasPrefix(n.Topic, "$aws/things/") {
			out = append(out, line)
		}
	}
	w.notices = nil
	return strings.Join(out, " ")
}

func (w *world) hears(want string) {
	w.t.Helper()
	if got := w.heard(); got != want {
		w.t.Fatalf("notices are %q, want %q", got, want)
	}
}
