package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device"
)

// shard is the component without a log.
type shard struct {
	*chain.State
	mu  sync.Mutex
	err error // for the next requests
}

func newShard() *shard { return &shard{State: chain.New()} }

func (s *shard) send(_ context.Context, request []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	e, err := device.ReadEntry(device.Stamp(request, time.Now().UnixMicro()))
	if err == nil {
		_, err = s.Apply(device.At{Now: e.Now, Level: feature.Audit}, e.Body)
	}
	return err
}

func (s *shard) records(t *testing.T, l chain.Log) (out []Record) {
	t.Helper()
	b, err := s.Query(&s.mu, chain.AskLines(l, 0, 0, 1<<30))
	if err != nil {
		t.Fatal(err)
	}
	lines, err := chain.ReadLines(b)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines.Lines {
		var r Record
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		out = append(out, r)
	}
	return out
}

var quiet = slog.New(slog.DiscardHandler)

// deliver sends what waits, as Run does, and keeps the log open.
func deliver(t *testing.T, l *Log, s *shard) {
	t.Helper()
	for {
		floor, list := l.spool.batch(batchMax, batchBytesMax)
		if len(list) == 0 {
			return
		}
		if err := s.send(t.Context(), chain.Append(l.spool.source, floor, list)); err != nil {
			t.Fatal(err)
		}
		if err := l.spool.sent(list); err != nil {
			t.Fatal(err)
		}
	}
}

// TestNoActWithoutARecord: the node dies anywhere between an act and the answer of the shard, with or without its power.
func TestNoActWithoutARecord(t *testing.T) {
	for seed := range uint64(25) {
		rng := rand.New(rand.NewPCG(seed, 1))
		disk, s := vfs.NewMem(), newShard()
		want := map[string]int{} // acts that may have happened
		var open []*Entry
		l := Open(quiet, disk, "audit", "n1")
		for i := range 40 {
			switch rng.IntN(8) {
			case 0, 1, 2, 3:
				e, err := l.Begin(Act{Action: "evict", Target: fmt.Sprint(i), Details: map[string]string{"pad": strings.Repeat("x", rng.IntN(60_000))}})
				if err != nil {
					t.Fatal(err)
				}
				want[fmt.Sprint(i)]++
				open = append(open, e)
			case 4, 5:
				if len(open) > 0 {
					k := rng.IntN(len(open))
					open[k].End(Done, "")
					open = append(open[:k], open[k+1:]...)
				}
			case 6:
				deliver(t, l, s)
				if floor, list := l.spool.batch(1, 1); len(list) > 0 { // and the answer is lost
					_ = s.send(t.Context(), chain.Append(l.spool.source, floor, list))
				}
			case 7:
				if disk = disk.Clone(); rng.IntN(2) == 0 {
					disk = disk.CrashClone(rng)
				}
				l, open = Open(quiet, disk, "audit", "n1"), nil
			}
		}
		l = Open(quiet, disk.CrashClone(rng), "audit", "n1")
		deliver(t, l, s)
		got := map[string]int{}
		for _, r := range s.records(t, chain.Acts) {
			got[r.Target]++
			if r.Outcome != Done && r.Outcome != Unknown || r.Outcome == Unknown && r.Cause == "" {
				t.Errorf("seed %d: %+v", seed, r)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("seed %d: records of %v, want %v", seed, got, want)
		}
	}
}

func TestAnActIsRefusedThatCannotBeRecorded(t *testing.T) {
	disk := vfs.NewMem()
	l := Open(quiet, disk, "audit", "n1")
	disk.SetHook(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync {
			return errors.New("bad sector")
		}
		return nil
	})
	for range 2 {
		if _, err := l.Begin(Act{Action: "evict"}); err == nil || !strings.Contains(err.Error(), "bad sector") {
			t.Errorf("got %v", err)
		}
		disk.SetHook(nil) // a second sync says nothing about the first
	}
	if got := l.Troubles(); len(got) != 1 || !strings.Contains(got[0], "bad sector") {
		t.Errorf("%q", got)
	}
}

// TestAFullDiskKeepsNobodyFromMakingRoom: the place of the spool is reserved.
func TestAFullDiskKeepsNobodyFromMakingRoom(t *testing.T) {
	disk, s := vfs.NewMem(), newShard()
	l := Open(quiet, disk, "audit", "n1")
	disk.SetHook(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && op.Offset+int64(op.Bytes) > fileBytes || op.Kind == vfs.OpCreate {
			return errors.New("no space left on device")
		}
		return nil
	})
	for range 10_000 {
		e, err := l.Begin(Act{Action: "drop", Target: "12"})
		if err != nil {
			t.Fatal(err)
		}
		e.End(Done, "")
		deliver(t, l, s)
	}
}

func TestRefusalsAreSummedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := newShard(), Open(quiet, vfs.NewMem(), "audit", "n1")
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.Run(ctx, s.send) })
		for i := range 10_000 {
			l.Refuse(Act{Action: "login", From: "192.0.2.1", Target: "lamp"}, "wrong")
			if i < 3000 {
				l.Refuse(Act{Action: "login", From: fmt.Sprint(i), Target: "lamp"}, "wrong")
			}
		}
		time.Sleep(time.Second)
		first := s.records(t, chain.Refusals)
		if len(first) != atOnceMax || first[0].From != "192.0.2.1" || first[0].Count != 0 || first[0].Outcome != Refused {
			t.Errorf("%d at once, first %+v", len(first), first[0])
		}
		time.Sleep(2 * time.Minute)
		sum := func() (n int) {
			for _, r := range s.records(t, chain.Refusals) {
				n += max(r.Count, 1)
			}
			return n
		}
		if got := s.records(t, chain.Refusals)[atOnceMax:]; sum() != 13_000 || len(got) > sumsMax+1 || got[0].From != "192.0.2.1" || got[0].Count != 9_999 {
			t.Errorf("%d refusals are in the log, with %d sums, first %+v", sum(), len(got), got[0])
		}
		l.Refuse(Act{Action: "login", From: "192.0.2.1", Target: "lamp"}, "wrong")
		time.Sleep(time.Second)
		if sum() != 13_001 {
			t.Error("after a quiet minute, the first one is not recorded at once")
		}
		s.mu.Lock()
		s.err = errors.New("no leader")
		s.mu.Unlock()
		for i := range 100_000 {
			l.Refuse(Act{Action: "login", From: fmt.Sprint(i)}, "wrong")
			if i%100 == 0 {
				time.Sleep(time.Second)
			}
		}
		if n, b := len(l.spool.waiting), l.spool.bytes; n > volatileMax || b > volatileMax<<10 {
			t.Errorf("%d refusals with %d bytes wait", n, b)
		}
		if got := l.Troubles(); len(got) != 1 || !strings.Contains(got[0], "no leader") {
			t.Errorf("%q", got)
		}
		s.mu.Lock()
		s.err = nil
		s.mu.Unlock()
		time.Sleep(2 * time.Minute)
		if sum() != 113_001 || len(l.Troubles()) > 0 {
			t.Errorf("%d refusals, want 113001; %q", sum(), l.Troubles())
		}
		cancel()
		running.Wait()
	})
}

func TestTextsStayTexts(t *testing.T) {
	s, l := newShard(), Open(quiet, vfs.NewMem(), "audit", "n1")
	const nasty = "a\nb\x1b[31m\u009b31m\u202e\x7f\xff\"<script>\u2028\U000e0001 é 漢"
	l.Record(Act{Who: auth.Principal{Name: nasty}, Action: "evict", Target: nasty, Details: map[string]string{"note": nasty}}, errors.New(nasty))
	l.Record(Act{Action: "long", Target: strings.Repeat("é", 10_000), Details: map[string]string{"a": strings.Repeat("\x01", detailsMax)}}, nil)
	deliver(t, l, s)
	b, err := s.Query(&s.mu, chain.AskLines(chain.Acts, 0, 0, 1<<30))
	if err != nil {
		t.Fatal(err)
	}
	lines, _ := chain.ReadLines(b)
	for _, c := range string(lines.Lines[0]) {
		if c < ' ' || c >= 0x7f && c < 0xa0 || c == 0x202e || c == 0x2028 {
			t.Errorf("%q is in the line", c)
		}
	}
	got := s.records(t, chain.Acts)
	if want := strings.ToValidUTF8(nasty, "\ufffd"); got[0].Who != want || got[0].Target != want || got[0].Details["note"] != want {
		t.Errorf("got %q", got[0].Who)
	}
	if len(got[1].Target) > textMax+3 || len(lines.Lines[1]) > 2*chain.BodyBytesMax {
		t.Errorf("a target of %d bytes in a line of %d", len(got[1].Target), len(lines.Lines[1]))
	}
}

func TestANilLogRecordsNothing(t *testing.T) {
	var l *Log
	e, err := l.Begin(Act{})
	if err != nil {
		t.Fatal(err)
	}
	e.End(Done, "")
	l.Record(Act{}, nil)
	l.Refuse(Act{}, "")
}

func BenchmarkRefuse(b *testing.B) {
	l := Open(quiet, vfs.NewMem(), "audit", "n1")
	b.ReportAllocs()
	for b.Loop() {
		l.Refuse(Act{Action: "login", From: "192.0.2.1", Target: "lamp"}, "wrong")
	}
}

func BenchmarkRefuseOthers(b *testing.B) {
	l := Open(quiet, vfs.NewMem(), "audit", "n1")
	names := make([]string, 1<<16)
	for i := range names {
		names[i] = fmt.Sprint("client-", i)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		l.Refuse(Act{Action: "login", From: "192.0.2.1", Target: names[i&(len(names)-1)]}, "wrong")
		i++
	}
}

// TestDetailsMayBeEmpty: those of a request that says nothing, beside others that are known.
func TestDetailsMayBeEmpty(t *testing.T) {
	l := Open(slog.New(slog.DiscardHandler), vfs.NewMem(), "audit", "n1")
	e, err := l.Begin(Act{Action: "create-claim", Details: map[string]string{"template": "pumps"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, details := range []map[string]string{nil, {}, {"name": ""}, {"name": "c1", "template": "lamps"}} {
		e.Detail(details)
	}
	if got := e.record.Details; len(got) != 2 || got["name"] != "c1" || got["template"] != "pumps" {
		t.Errorf("details are %v", got)
	}
}

func BenchmarkBegin(b *testing.B) {
	l := Open(quiet, vfs.OS{}, b.TempDir(), "n1")
	for b.Loop() {
		e, err := l.Begin(Act{Action: "evict", Target: "n2"})
		if err != nil {
			b.Fatal(err)
		}
		e.End(Done, "")
		_, list := l.spool.batch(batchMax, batchBytesMax)
		_ = l.spool.sent(list)
	}
}
