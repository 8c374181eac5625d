package state

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
)

// shard is a State with a log and a clock.
type shard struct {
	*State
	t       testing.TB
	at      device.At
	notices []device.Notice
}

func newShard(t testing.TB) *shard {
	s := &shard{t: t, at: device.At{Now: 1_800_000_000_000_000}}
	s.State = New(s, func(_ device.At, n device.Notice) { s.notices = append(s.notices, n) })
	return s
}

func (*shard) Known(id string) bool   { return id != "stranger" }
func (*shard) Retired(id string) bool { return id == "retired" }

func (s *shard) try(request []byte) ([]byte, error) {
	s.at.Index++
	return s.Apply(s.at, request[3:])
}

func (s *shard) do(request []byte) []byte {
	s.t.Helper()
	response, err := s.try(request)
	if err != nil {
		s.t.Fatal(err)
	}
	return response
}

func spec(id string) *Spec {
	return &Spec{ID: id, ContentType: "application/json", Payload: []byte(`{}`)}
}

func (s *shard) sends(spec *Spec, want Outcome, devices ...string) {
	s.t.Helper()
	got, _, err := ReadSent(s.do(Send(spec, time.Hour, devices)))
	if err != nil || len(got) != len(devices) || slices.ContainsFunc(got, func(o Outcome) bool { return o != want }) {
		s.t.Fatalf("send %s: outcomes %v, %v; want %d", spec.ID, got, err, want)
	}
}

// takes fills in what a plain listener of device d asks.
func (s *shard) takes(t Take, want ...string) Taken {
	s.t.Helper()
	if t.Device, t.Room = "d", Window; t.Filters == nil {
		t.Filters = []string{"$aws/commands/things/d/executions/+/request/#"}
	}
	taken, err := ReadTaken(s.do(t.Request()))
	var got []string
	for _, c := range taken.Commands {
		got = append(got, c.ID)
	}
	if err != nil || !slices.Equal(got, want) {
		s.t.Fatalf("%+v takes %v, %v; want %v", t, got, err, want)
	}
	return taken
}

func (s *shard) reports(id string, status Status, want string) {
	s.t.Helper()
	got, err := ReadReported(s.do((&Report{Device: "d", ID: id, Status: status}).Request()))
	if err != nil || got.Code != want {
		s.t.Fatalf("report %s of %s: %+v, %v; want %q", status, id, got, err, want)
	}
}

func (s *shard) is(id string, want Status) *Command {
	s.t.Helper()
	c := s.find("d", id)
	if c == nil || c.Status != want {
		s.t.Fatalf("command %s is %+v, want %s", id, c, want)
	}
	return c
}

func (s *shard) pass(d time.Duration) {
	for s.at.Now += d.Microseconds(); s.Due(s.at.Now, 0); {
		s.Tick(s.at, 0)
	}
}

func (s *shard) snapshot() []byte {
	var b bytes.Buffer
	v, _ := s.View(nil, 0)
	if err := v.Write(device.Writer{W: &b}); err != nil {
		s.t.Fatal(err)
	}
	return b.Bytes()
}

func TestACommandIsMadeOnceHoweverOftenItIsSent(t *testing.T) {
	s := newShard(t)
	s.sends(spec("a"), Created, "d")
	s.sends(spec("a"), Repeated, "d")
	s.sends(&Spec{ID: "a", Payload: []byte("other")}, Different, "d")
	s.sends(spec("a"), Unknown, "stranger")
	s.sends(spec("a"), Retired, "retired")
	seq := s.takes(Take{Holder: 7}, "a").Commands[0].Seq
	s.takes(Take{Holder: 7}, "a") // the response was lost
	s.takes(Take{Holder: 7, Skip: []uint64{seq}})
	s.takes(Take{Holder: 7, Settled: []Settled{{Seq: seq}}})
	if c := s.is("a", Delivered); c.Attempts != 1 || c.Acknowledged == 0 {
		t.Errorf("%+v", c)
	}
	s.takes(Take{Holder: 8, Insist: Doubt{7, seq}})
	s.reports("a", InProgress, "")
	s.reports("a", Succeeded, "")
	s.reports("a", Succeeded, "")
	s.reports("a", Failed, "TerminalStateReached")
	s.reports("a", InProgress, "InvalidStateTransition")
	s.reports("b", Failed, "ResourceNotFound")
	s.pass(KeepFor - time.Minute)
	s.sends(spec("a"), Repeated, "d")
	s.takes(Take{Holder: 9})
	var events []string
	for _, n := range s.notices {
		if status, ok := strings.CutPrefix(n.Topic, EventPrefix+"unnamed/"); ok && bytes.Contains(n.Payload, []byte(`thing/d"`)) {
			events = append(events, status)
		}
	}
	if want := []string{"CREATED", "IN_PROGRESS", "SUCCEEDED"}; !slices.Equal(events, want) {
		t.Errorf("events %v, want %v", events, want)
	}
	s.pass(2 * time.Minute)
	s.Forget(s.at, "stranger", false)
	if !s.Empty() || s.bytes != 0 || len(s.users) != 0 || s.Due(s.at.Now*2, 0) {
		t.Errorf("%d commands of %d bytes are left", s.byID.Len(), s.bytes)
	}
}

func TestWhatIsInDoubtHoldsUpWhatFollowsUntilSomebodyInsists(t *testing.T) {
	s := newShard(t)
	once := spec("once")
	once.AtMostOnce = true
	for _, x := range []*Spec{spec("a"), once, spec("b")} {
		s.sends(x, Created, "d")
	}
	s.takes(Take{Holder: 7}, "a", "once", "b")
	s.sends(spec("c"), Created, "d")
	doubt := s.takes(Take{Holder: 8}).Doubt
	s.notices = nil
	s.reports("a", Succeeded, "")
	if !slices.ContainsFunc(s.notices, func(n device.Notice) bool { return n.Topic == BellPrefix+"d" }) {
		t.Error("who waits for the doubt to end is not told")
	}
	b := s.takes(Take{Holder: 8, Insist: doubt}, "b", "c").Commands
	s.takes(Take{Holder: 8, Filters: []string{}, Settled: []Settled{{Seq: b[0].Seq, Fate: NotWritten}, {Seq: b[1].Seq, Fate: NotWritten}}})
	s.is("b", Sent) // the first connection may have written it
	s.is("c", Waiting)
	s.takes(Take{Holder: 9, Insist: s.takes(Take{Holder: 9}).Doubt}, "b", "c")
	s.pass(time.Hour)
	if c := s.is("once", TimedOut); c.Attempts != 1 || c.Code != CodeNoResponse {
		t.Errorf("%+v", c)
	}
}

func TestACommandThatRestartsItsDeviceDoesNotComeForEver(t *testing.T) {
	s := newShard(t)
	s.sends(spec("reboot"), Created, "d")
	for n := range uint64(AttemptsMax) {
		s.takes(Take{Holder: 10 + n, Insist: Doubt{9 + n, s.at.Index}}, "reboot")
	}
	s.sends(spec("next"), Created, "d")
	s.takes(Take{Holder: 99}, "next")
}

func TestWhatWaitsIsTakenBackAndWhatIsSentOnlyByForce(t *testing.T) {
	s := newShard(t)
	s.sends(spec("sent"), Created, "d")
	seq := s.takes(Take{Holder: 7}, "sent").Commands[0].Seq
	s.sends(spec("waits"), Created, "d")
	s.do(Cancel("d", "waits", false))
	s.do(Cancel("d", "sent", false))
	s.is("sent", Sent)
	s.sends(spec("waits"), Repeated, "d")
	s.takes(Take{Holder: 7, Skip: []uint64{seq}})
	s.reports("waits", Succeeded, "TerminalStateReached")
	s.do(Cancel("d", "sent", true))
	s.takes(Take{Holder: 8, Insist: Doubt{7, seq}})
	s.reports("sent", InProgress, "InvalidStateTransition")
	s.reports("sent", Succeeded, "") // the truth
	s.is("sent", Succeeded)
	s.sends(spec("last"), Created, "d")
	s.Retire(s.at, "d")
	s.is("last", Canceled)
}

func TestNothingIsSentBehindItsDeadlineButALateResultCounts(t *testing.T) {
	s := newShard(t)
	s.sends(spec("late"), Created, "d")
	seq := s.takes(Take{Holder: 7}, "late").Commands[0].Seq
	s.takes(Take{Holder: 7, Settled: []Settled{{Seq: seq, Fate: Written}}})
	s.sends(spec("never"), Created, "d")
	s.notices = nil
	for range 3599 {
		s.pass(time.Second)
	}
	if n := len(s.notices); n < 3 || n > 8 {
		t.Errorf("the bell has rung %d times in an hour", n)
	}
	s.at.Now += time.Second.Microseconds() // without a tick
	s.takes(Take{Holder: 7})
	s.reports("late", InProgress, "InvalidStateTransition")
	s.reports("late", Failed, "")
	s.pass(0)
	if c := s.is("never", TimedOut); c.Code != CodeNotDelivered || c.Sent != 0 {
		t.Errorf("%+v", c)
	}
}

func TestAConnectionTakesWhatItHasSubscribedTo(t *testing.T) {
	s := newShard(t)
	for id, content := range map[string]string{"json": "Application/JSON; charset=utf-8", "cbor": "application/cbor", "text": "text/plain"} {
		s.sends(&Spec{ID: id, ContentType: content}, Created, "d")
	}
	s.takes(Take{Holder: 7, Filters: []string{"$aws/commands/clients/d/executions/+/request/cbor"}}, "cbor")
	s.takes(Take{Holder: 8, Filters: []string{"$aws/commands/things/d/executions/+/request/json"}}, "json")
	s.takes(Take{Holder: 9, Filters: []string{"$aws/commands/things/d/executions/+/request"}}, "text")
}

func TestLimitsRefuseAndWhatHasEndedMakesRoom(t *testing.T) {
	s := newShard(t)
	for i := range OpenMax {
		s.sends(spec(fmt.Sprint(i)), Created, "d")
	}
	s.sends(spec("more"), QueueFull, "d")
	s.bytesMax = s.bytes
	s.do(Cancel("d", "0", false))
	s.do(Cancel("d", "1", false))
	s.sends(spec("more"), ShardFull, "d") // their ids are still remembered
	s.pass(KeepMin)
	s.sends(spec("more"), Created, "d")
	var got []string
	for i := 2; i < 8; i++ {
		refusal, _ := ReadReported(s.do((&Report{Device: "d", ID: fmt.Sprint(i), Status: Succeeded, Result: make([]byte, ResultBytesMax)}).Request()))
		got = append(got, refusal.Code)
	}
	if got[0] != "" || got[5] != "RequestThrottled" || s.bytes > 2*s.bytesMax {
		t.Errorf("large results: %q, %d bytes of %d", got, s.bytes, s.bytesMax)
	}
	s.reports("7", Succeeded, "")
}

func TestAFleetSharesItsPayloadAndIsListedCountedAndCanceled(t *testing.T) {
	s := newShard(t)
	large := &Spec{ID: "all", Payload: make([]byte, 100_000)}
	var devices []string
	for i := range 2*BatchMax + 10 {
		devices = append(devices, fmt.Sprintf("d%04d", i))
	}
	for batch := range slices.Chunk(devices, BatchMax) {
		s.sends(large, Created, batch...)
		s.sends(spec("other"), Created, batch...)
	}
	if n := len(s.snapshot()); len(s.users) != 2 || n > 200_000 {
		t.Errorf("%d payloads, a snapshot of %d bytes", len(s.users), n)
	}
	for after := string(s.do(CancelAll("all", "", false))); after != ""; {
		after = string(s.do(CancelAll("all", after, false)))
	}
	var counts Counts
	if b, err := s.Query(&sync.Mutex{}, Count("all")); err != nil || counts.Add(b) != nil || counts != (Counts{Canceled: len(devices)}) {
		t.Errorf("counts %v, %v", counts, err)
	}
	for q, want := range map[Selection]int{
		{}: 2 * len(devices), {ID: "all"}: len(devices), {Statuses: Open}: len(devices), {Statuses: 1 << Canceled}: len(devices),
		{Device: "d0007"}: 2, {Device: "d0007", ID: "all"}: 1, {Device: "d000"}: 0, {ID: "all", Statuses: Open}: 0,
	} {
		var all []*Command
		for q.Limit = 7; ; {
			b, err := s.Query(&sync.Mutex{}, q.Question())
			page, unread := ReadCommands(b)
			if err != nil || unread != nil {
				t.Fatal(err, unread)
			}
			if all = append(all, page...); len(page) == 0 {
				break
			}
			q.AfterDevice, q.AfterSeq = page[len(page)-1].Device, page[len(page)-1].Seq
		}
		if len(all) != want || !slices.IsSortedFunc(all, Compare) {
			t.Errorf("%+v lists %d, want %d in order", q, len(all), want)
		}
		if i := slices.IndexFunc(all, func(c *Command) bool { return c.ID == "all" }); i >= 0 && all[i].Cut != (want > 1) {
			t.Errorf("%+v: payload of %d bytes", q, len(all[i].Payload))
		}
	}
}

func randomRequest(s *shard, rng *rand.Rand) []byte {
	dev, id := fmt.Sprint("d", rng.IntN(3)), fmt.Sprint(rng.IntN(20))
	switch rng.IntN(7) {
	case 6:
		return Batch([][]byte{randomRequest(s, rng), randomRequest(s, rng)})
	case 0, 1:
		return Send(&Spec{ID: id, Payload: make([]byte, rng.IntN(2)), AtMostOnce: id == "3"}, time.Duration(1+rng.IntN(600))*time.Second, []string{dev, "d0"})
	case 2:
		return (&Report{Device: dev, ID: id, Status: InProgress + Status(rng.IntN(5)), Result: make([]byte, rng.IntN(3))}).Request()
	case 3:
		return [][]byte{Cancel(dev, id, rng.IntN(2) == 0), CancelAll(id, "", false)}[rng.IntN(2)]
	}
	t := Take{Device: dev, Holder: 2 + rng.Uint64N(2), Filters: []string{"$aws/commands/things/" + dev + "/#"}, Room: rng.IntN(3), Insist: Doubt{1 + rng.Uint64N(3), s.at.Index}}
	if c := s.find(dev, id); c != nil {
		t.Settled = []Settled{{Seq: c.Seq, Fate: Fate(rng.IntN(3))}}
	}
	return t.Request()
}

// TestAReplicaFromASnapshotGoesOnAlike, also with requests that are damaged: those change nothing or the same.
func TestAReplicaFromASnapshotGoesOnAlike(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	a, b := newShard(t), newShard(t)
	for step := range 3000 {
		request, before := randomRequest(a, rng), a.snapshot()
		if step%5 == 0 {
			request[3+rng.IntN(len(request)-3)] = byte(rng.Uint32())
			request = request[:len(request)-rng.IntN(2)]
		}
		got, err := a.try(request)
		again, _ := b.try(request)
		if err != nil && (!errors.Is(err, device.ErrInvalid) || !bytes.Equal(before, a.snapshot())) {
			t.Fatalf("step %d: %v, and the state may have changed", step, err)
		}
		_, _ = a.Query(&sync.Mutex{}, request[3:]) // must not panic
		pause := []time.Duration{time.Second, time.Minute, KeepFor}[rng.IntN(100)/97+rng.IntN(300)/299]
		a.pass(pause)
		b.pass(pause)
		now := a.snapshot()
		if !bytes.Equal(got, again) || !bytes.Equal(now, b.snapshot()) || a.bytes != b.bytes || a.open.Len()+a.ended.Len() != a.byDevice.Len() || a.open.Len() != a.timers.Len() {
			t.Fatalf("step %d: the replicas differ", step)
		}
		if step%50 == 0 {
			b = newShard(t)
			if b.at = a.at; b.Restore(1, device.Reader{R: bytes.NewReader(now)}) != nil {
				t.Fatalf("step %d: the snapshot is not read", step)
			}
			now[rng.IntN(len(now))] ^= 1 << rng.IntN(8)
			_ = newShard(t).Restore(1, device.Reader{R: bytes.NewReader(now)}) // must not panic
		}
	}
}

// BenchmarkFleet reports what a command to many devices costs a replica.
func BenchmarkFleet(b *testing.B) {
	const devices = 100_000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for b.Loop() {
		s, before, began := newShard(b), heap(), time.Now()
		for from := 0; from < devices; from += BatchMax {
			var batch []string
			for i := from; i < min(from+BatchMax, devices); i++ {
				batch = append(batch, fmt.Sprintf("sensor-%06d", i))
			}
			s.sends(spec("2bd65c51-4cfd-49e4-9310-d5cbfdbc8554"), Created, batch...)
			s.notices = nil
		}
		b.ReportMetric(float64(time.Since(began).Nanoseconds())/devices, "ns/command")
		b.ReportMetric(float64(heap()-before)/devices, "B/command")
		b.ReportMetric(float64(s.bytes)/devices, "counted-B/command")
	}
}
