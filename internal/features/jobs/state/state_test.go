package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// What executions do is tested with the service that drives them, in package jobs at the root.

// strangers is a shard that knows no device.
type strangers struct{}

func (strangers) Device(string) (filter.Device, bool) { return nil, false }
func (strangers) Scan(targets.Cursor, uint32, func(filter.Device)) targets.Cursor {
	return targets.Done
}
func (strangers) Retired(string) bool          { return false }
func (strangers) Deleted(string) bool          { return false }
func (strangers) Vitals(string) targets.Vitals { return targets.Vitals{} }

func empty() *State { return New(targets.NewFleet(strangers{}), func(device.At, device.Notice) {}) }

func plan(devices int) *Plan {
	p := &Plan{Number: 5, Define: &Definition{ID: "a", Document: "{}", Retries: jobspec.Retries{All: 3}, TimeoutSeconds: 1}, Control: Control{Revision: 1}}
	for i := range devices {
		p.Define.Targets.IDs = append(p.Define.Targets.IDs, fmt.Sprintf("d-%04d", i))
	}
	return p
}

func apply[T any](t *testing.T, s *State, request []byte) (out T) {
	t.Helper()
	b, err := s.Apply(device.At{Index: 9, Now: 1e15}, request[3:])
	if err == nil {
		err = json.Unmarshal(b, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func written(t *testing.T, v device.View) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := v.Write(device.Writer{W: &b}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func snapshot(t *testing.T, s *State) []byte {
	t.Helper()
	v, _ := s.View(nil, 0)
	return written(t, v)
}

func TestAnEntryDoesABoundedPartAndAViewStaysAsItWas(t *testing.T) {
	s, p := empty(), plan(1000)
	for apply[Tally](t, s, p.Request()).Busy {
		continue
	}
	v, _ := s.View(nil, 0)
	before := snapshot(t, s)
	p.Control = Control{Revision: 2, Granted: 600}
	for _, want := range []int{256, 512, 600, 600} {
		if got := apply[Tally](t, s, p.Request()); got.Counts.Queued != want || got.Released != 600 || got.Busy != (want < 600) {
			t.Fatalf("%+v, want %d queued", got, want)
		}
	}
	if !bytes.Equal(written(t, v), before) {
		t.Error("the view has changed")
	}
	p.Control = Control{Revision: 3, Stop: Delete}
	for apply[Tally](t, s, p.Request()).Busy {
		continue
	}
	if n := s.bytes + s.all.Len() + s.open.Len() + s.queues.Len() + s.timers.Len(); n != 0 {
		t.Errorf("%d is left of a deleted job", n)
	}
}

func TestAFullShardSaysSoAndStillTakesOutcomes(t *testing.T) {
	s, p := empty(), plan(1000)
	s.bytesMax = 1
	apply[Tally](t, s, p.Request())
	if got := apply[Tally](t, s, p.Request()); !got.Full || got.Busy || got.Resolved {
		t.Fatalf("%+v", got)
	}
	s.bytesMax, p.Control = bytesMax, Control{Revision: 2}
	for apply[Tally](t, s, p.Request()).Busy {
		continue
	}
	p.Control = Control{Revision: 3, Granted: 1000}
	for apply[Tally](t, s, p.Request()).Busy {
		continue
	}
	s.bytesMax = 1
	r := Request{Op: Update, Device: "d-0999", Job: "a", Status: Succeeded, Details: map[string]string{"log": "long"}}
	if a := apply[Answer](t, s, r.Encode()); a.Execution.Status != Succeeded || !strings.Contains(string(a.Execution.Details), "no room") {
		t.Errorf("%+v", a.Execution)
	}
}

func TestDamagedRequestsAndSnapshotsChangeNothingOrAreRead(t *testing.T) {
	rnd, s, p := rand.New(rand.NewPCG(1, 2)), empty(), plan(3)
	apply[Tally](t, s, p.Request())
	p.Control = Control{Revision: 2, Granted: 2}
	requests := [][]byte{
		p.Request(), (&Review{5, []string{"d-0001"}}).Request(), (&Cancellation{Job: "a", Device: "d-0002"}).Request(),
		(&Request{Op: StartNext, Device: "d-0001", StepMinutes: 1}).Encode(),
		(&Request{Op: Update, Device: "d-0000", Job: "a", Status: Failed, Details: map[string]string{"a": "b"}, Number: 1}).Encode(),
	}
	questions := [][]byte{Tallies([]uint64{5}), Waits(5), OfDevice("d-0001"), (&Drift{Numbers: []uint64{5}}).Question(), (&Selection{Number: 5, Limit: 2}).Question()}
	damaged := func(good []byte) []byte {
		b := bytes.Clone(good)
		b[rnd.IntN(len(b))] = "0123456789-\"x\x00\xff"[rnd.IntN(15)]
		return b
	}
	for i := range 4000 {
		at, before := device.At{Index: uint64(10 + i), Now: 1e15 + int64(i)*1e5}, snapshot(t, s)
		request := damaged(requests[rnd.IntN(len(requests))][3:])
		if _, err := s.Apply(at, request); err != nil && !bytes.Equal(before, snapshot(t, s)) {
			t.Fatalf("%s has changed something, and says %v", request, err)
		}
		s.Tick(at, 0)
		_, _ = s.Query(new(sync.Mutex), damaged(questions[rnd.IntN(len(questions))])) // it must not panic
		if other := empty(); other.Restore(1, device.Reader{R: bytes.NewReader(damaged(before))}) == nil {
			other.Tick(at, 0)
			snapshot(t, other)
		}
		good, again := snapshot(t, s), empty()
		if err := again.Restore(1, device.Reader{R: bytes.NewReader(good)}); err != nil || !bytes.Equal(good, snapshot(t, again)) || again.bytes != s.bytes {
			t.Fatalf("after %s the snapshot does not restore: %v", request, err)
		}
	}
}

func TestAFailureThatIsProposedAgainSparesTheRetry(t *testing.T) {
	s, p := empty(), plan(1)
	apply[Tally](t, s, p.Request())
	p.Control = Control{Revision: 2, Granted: 1}
	apply[Tally](t, s, p.Request())
	failed := Request{Op: Update, Device: "d-0000", Job: "a", Status: Failed, Nonce: 7, Key: 1}
	apply[Answer](t, s, failed.Encode())
	apply[Answer](t, s, (&Request{Op: StartNext, Device: "d-0000", Nonce: 8}).Encode())
	apply[Answer](t, s, failed.Encode())
	if e, _ := s.Execution("a", "d-0000"); e.Number != 2 || e.Status != InProgress {
		t.Errorf("after the same proposal: %+v", e)
	}
	failed.Nonce = 9
	apply[Answer](t, s, failed.Encode())
	if e, _ := s.Execution("a", "d-0000"); e.Number != 3 {
		t.Errorf("after another failure in the same words: %+v", e)
	}
}

func TestADefinitionBehindItsDeletionChangesNothing(t *testing.T) {
	s, late, live := empty(), plan(1), plan(2)
	apply[Tally](t, s, (&Plan{Number: late.Number, Control: Control{Revision: 2, Stop: Delete}}).Request())
	live.Number++
	apply[Tally](t, s, live.Request())
	before := snapshot(t, s)
	if apply[Tally](t, s, late.Request()); !bytes.Equal(before, snapshot(t, s)) {
		t.Error("it has displaced the job that has its id now")
	}
}
