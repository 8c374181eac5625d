package parquet

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const retention = 240 * time.Hour

// scenario is a life of a store: flushes, merged and expired; a merged segment and
// an expired range of a peer; a segment set aside and fetched again; a shard dropped.
type scenario struct {
	early, late []*telemetry.Batch // of shard 1; the late ones are a day younger
	dropped     *telemetry.Batch
	peer        []byte
	peerSeg     store.Segment
}

func newScenario(t testing.TB) *scenario {
	s := newStore(t)
	for i := range uint64(2) {
		if _, err := s.Write(t.Context(), fleet(2, i, i+1, 2, 5, t0)); err != nil {
			t.Fatal(err)
		}
	}
	peer, err := s.merge(t.Context(), s.Segments(2))
	if err != nil {
		t.Fatal(err)
	}
	return &scenario{
		early:   []*telemetry.Batch{fleet(1, 0, 2, 2, 5, t0), fleet(1, 2, 3, 2, 5, t0+5e6)},
		late:    []*telemetry.Batch{fleet(1, 3, 5, 3, 5, t0+86400e6)},
		dropped: fleet(4, 0, 1, 1, 5, t0), peer: fetch(t, s, peer), peerSeg: peer,
	}
}

// promises are the segments that have to be there.
type promises []store.Segment

func (p *promises) keep(seg store.Segment, err error) error {
	if err == nil {
		*p = append(*p, seg)
	}
	return err
}

// release takes promises back, before what they are about is removed.
func (p *promises) release(shard telemetry.ShardID, to uint64) {
	*p = slices.DeleteFunc(slices.Clone(*p), func(seg store.Segment) bool { return seg.Shard == shard && seg.To <= to })
}

func (c *scenario) open(fsys vfs.FS) (*Store, error) {
	s, err := Open(quiet(), nil, Config{Dir: "store", FS: fsys, Retention: retention})
	if err == nil {
		s.now = func() time.Time { return time.UnixMicro(t0).Add(retention) }
	}
	return s, err
}

// run goes on after an error: it is the caller's business what that means.
func (c *scenario) run(t testing.TB, s *Store, p *promises) error {
	var errs []error
	did := func(err error) { errs = append(errs, err) }
	for _, b := range c.early {
		seg, err := s.Write(t.Context(), b)
		did(p.keep(seg, err))
	}
	if list := s.Segments(1); len(list) == 2 && !list[0].Expired && list[1].To == 3 {
		_, err := s.merge(t.Context(), list)
		did(err)
	}
	for _, b := range c.late {
		seg, err := s.Write(t.Context(), b)
		did(p.keep(seg, err))
	}
	q := everything("sensor-00001")
	got, _, err := s.Read(t.Context(), 1, 5, q)
	if did(err); err == nil {
		left := slices.DeleteFunc(slices.Concat(c.early, c.late), func(b *telemetry.Batch) bool {
			have, _ := s.index.covering(1, store.Range{From: b.From, To: b.To})
			return have.Expired
		})
		if want := (&model{batches: left}).read(q, 5); !samePoints(got, want) {
			did(fmt.Errorf("read gives %d other rows than the %d of %+v", len(got), len(want), s.Segments(1)))
		}
	}
	did(p.keep(c.peerSeg, s.Install(t.Context(), c.peerSeg, bytes.NewReader(c.peer))))
	p.release(2, c.peerSeg.To)
	if err := s.SetAside(t.Context(), c.peerSeg, errors.New("test")); !errors.Is(err, ErrNotFound) {
		did(err)
	}
	did(p.keep(c.peerSeg, s.Install(t.Context(), c.peerSeg, bytes.NewReader(c.peer))))
	p.release(1, 3)
	_, err = s.Expire(t.Context(), 1, time.UnixMicro(t0).Add(retention+24*time.Hour))
	did(err)
	expired := store.Segment{Shard: 3, To: 9, MaxReceived: t0 - 86400e6, Expired: true}
	did(p.keep(expired, s.Install(t.Context(), expired, nil)))
	_, err = s.Write(t.Context(), c.dropped)
	did(errors.Join(err, s.Drop(4), s.reap(t.Context())))
	return errors.Join(errs...)
}

// check opens the store on what a fault has left, looks for what was promised,
// and runs the scenario again.
func (c *scenario) check(t testing.TB, disk *vfs.Mem, p *promises) error {
	s, err := c.open(disk)
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	defer s.Close()
	var errs []error
	for _, shard := range s.Shards() {
		for _, seg := range s.Segments(shard) {
			if err := s.Verify(t.Context(), seg); err != nil {
				errs = append(errs, fmt.Errorf("segment %+v: %w", seg, err))
			}
		}
		names, err := disk.List(s.dir(shard))
		if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, suffixTemp) }) {
			errs = append(errs, fmt.Errorf("leftovers among %v (%w)", names, err))
		}
	}
	for _, seg := range *p {
		have, ok, err := s.Find(t.Context(), seg.Shard, seg.From, seg.To)
		if seg.Expired {
			have, _ = s.index.covering(seg.Shard, seg.Range())
			ok = have.Expired
		}
		have.Bytes, seg.Bytes = 0, 0
		if !ok || have != seg || err != nil {
			errs = append(errs, fmt.Errorf("promised segment %+v is not there, only %+v, %w", seg, have, err))
		}
	}
	if len(errs) == 0 {
		if err := c.run(t, s, new(promises)); err != nil {
			return fmt.Errorf("the same again on a healthy disk: %w", err)
		}
	}
	return errors.Join(errs...)
}

// TestFaultAtEveryOperationLosesNothingPromised fails one operation after the
// other; the store goes on and the same calls succeed afterwards.
func TestFaultAtEveryOperationLosesNothingPromised(t *testing.T) {
	testenv.Long(t)
	c := newScenario(t)
	for _, fault := range []error{syscall.EIO, syscall.ENOSPC} {
		for n := 1; ; n++ {
			disk, ops, p := vfs.NewMem(), 0, new(promises)
			disk.SetHook(func(vfs.Op) error {
				if ops++; ops == n {
					return fault
				}
				return nil
			})
			s, err := c.open(disk)
			if err == nil {
				if err = c.run(t, s, p); err != nil {
					if err := c.run(t, s, p); err != nil {
						t.Errorf("%v at operation %d: the same calls again: %v", fault, n, err)
					}
				}
				if cerr := s.Close(); cerr != nil {
					t.Errorf("close: %v", cerr)
				}
			}
			if err != nil && !errors.Is(err, fault) && !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("fault at operation %d: error %v does not tell the cause", n, err)
			}
			disk.SetHook(nil)
			if err := c.check(t, disk, p); err != nil {
				t.Errorf("%v at operation %d: %v", fault, n, err)
			}
			if ops < n {
				break // all operations have had their turn
			}
		}
	}
}

// powerLoss is a disk as it is found after one, and what was promised before.
type powerLoss struct {
	disk *vfs.Mem
	p    promises
	at   vfs.Op
}

// losePower takes two disks before every change that f makes to one: without
// anything that was not synced, and with some of it.
func losePower(disk *vfs.Mem, p *promises, rng *rand.Rand, f func()) (found []powerLoss) {
	disk.SetHook(func(op vfs.Op) error {
		if op.Kind != vfs.OpRead {
			for _, r := range []*rand.Rand{nil, rng} {
				found = append(found, powerLoss{disk.CrashClone(r), *p, op})
			}
		}
		return nil
	})
	f()
	disk.SetHook(nil)
	return found
}

// powerLosses loses power at every step of the scenario, and then at every step of
// the opening that follows. It returns what was wrong afterwards.
func powerLosses(t *testing.T, disk *vfs.Mem) (losses int, wrong error) {
	c, p, rng := newScenario(t), new(promises), rand.New(rand.NewPCG(1, 2))
	found := losePower(disk, p, rng, func() {
		s, err := c.open(disk)
		if err == nil {
			err = errors.Join(c.run(t, s, p), s.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	for _, first := range found {
		again := losePower(first.disk, &first.p, rng, func() {
			if s, err := c.open(first.disk); err == nil { // check says what is wrong
				_ = s.Close()
			}
		})
		for _, l := range append(again, first) {
			losses++
			if err := c.check(t, l.disk, &l.p); err != nil {
				return losses, fmt.Errorf("power lost before %v of %s, then before %v of %s: %w", first.at.Kind, first.at.Name, l.at.Kind, l.at.Name, err)
			}
		}
	}
	return losses, nil
}

func TestPowerLossAtEveryStepLosesNothingPromised(t *testing.T) {
	testenv.Long(t)
	losses, err := powerLosses(t, vfs.NewMem())
	if err != nil {
		t.Error(err)
	}
	if losses < 200 {
		t.Errorf("%d power losses are too few to be all steps", losses)
	}
}

func TestPowerLossChecksCatchALyingDisk(t *testing.T) {
	testenv.Long(t)
	for _, lie := range []vfs.OpKind{vfs.OpSync, vfs.OpSyncDir} {
		disk := vfs.NewMem()
		disk.Lie(lie)
		if _, err := powerLosses(t, disk); err == nil {
			t.Errorf("no check noticed a disk that lies about %v", lie)
		}
	}
}

// failing makes the n-th operation from now on fail.
func failing(disk *vfs.Mem, n int, err error) {
	disk.SetHook(func(vfs.Op) error {
		if n--; n == 0 {
			return err
		}
		return nil
	})
}

func TestFailedSyncIsTold(t *testing.T) {
	disk := vfs.NewMem()
	s, err := Open(quiet(), nil, Config{Dir: "store", FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	syncs := 0
	for n := 1; n < 12; n++ {
		failing(disk, n, syscall.EIO)
		_, err := s.Write(t.Context(), fleet(1, uint64(n), uint64(n+1), 1, 1, t0))
		if err == nil {
			break
		}
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("operation %d: %v", n, err)
		}
		if errors.Is(err, ErrSync) {
			syncs++
		}
	}
	if syncs != 3 { // store directory, file, shard directory
		t.Errorf("%d failed syncs told, want 3", syncs)
	}
}

func TestCrashInsideOfDropIsFinished(t *testing.T) {
	for n := 1; ; n++ {
		disk := vfs.NewMem()
		s, err := Open(quiet(), nil, Config{Dir: "store", FS: disk})
		if err != nil {
			t.Fatal(err)
		}
		write := func() {
			for i := range uint64(3) {
				if _, err := s.Write(t.Context(), fleet(1, i, i+1, 1, 1, t0)); err != nil {
					t.Fatal(err)
				}
			}
		}
		write()
		failing(disk, n, syscall.EIO)
		derr := s.Drop(1)
		disk.SetHook(nil)
		killed := disk.Clone()
		again, err := Open(quiet(), nil, Config{Dir: "store", FS: killed})
		if err != nil {
			t.Fatal(err)
		}
		if left := len(again.Segments(1)); left != 0 && left != 3 {
			t.Errorf("fault at operation %d of drop: %d segments are left", n, left)
		}
		dirs, err := killed.Dirs("store")
		if err != nil || len(dirs) != len(again.Shards()) {
			t.Errorf("fault at operation %d of drop: directories are %v (%v)", n, dirs, err)
		}
		write() // the shard comes back to the store that goes on, and leaves it again
		if err := s.Drop(1); err != nil {
			t.Errorf("fault at operation %d of drop: the next drop: %v", n, err)
		}
		if _, err := disk.List(filepath.Join("store", dirName(1)+suffixDropped)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("fault at operation %d of drop: the folder is there after the next drop: %v", n, err)
		}
		if err := errors.Join(s.Close(), again.Close()); err != nil {
			t.Error(err)
		}
		if derr == nil {
			break
		}
	}
}
