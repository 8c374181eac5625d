package disklog

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// backlog returns a closed log with relocated records, and its files that hold records.
func backlog(t *testing.T) (fs *vfs.Mem, used []string, want [Lanes][2]uint64) {
	fs = vfs.NewMem()
	synctest.Test(t, func(t *testing.T) {
		l := open(t, fs, 0)
		check(t, l.SetState([]byte("state")))
		for range 105 {
			cycle(t, l, 20_000)
			synctest.Wait()
		}
		used, _ = files(fs)
		used, want = used[:l.wal.Usage().Segments], bounds(l)
	})
	return fs, used, want
}

type damage struct {
	name    string
	lostMax int
	apply   func(fs *vfs.Mem, path string, at int) error
}

func edit(change func(b []byte, at int) []byte) func(*vfs.Mem, string, int) error {
	return func(fs *vfs.Mem, path string, at int) error {
		return fs.Mutate(path, func(b []byte) []byte { return change(b, at) })
	}
}

// wholeFile is the number of batches in a segment.
const wholeFile = segmentBytes / 20_000

var damages = []damage{
	{"bit", 1, edit(func(b []byte, at int) []byte { b[at] ^= 4; return b })},
	{"zeros", 2, edit(func(b []byte, at int) []byte { clear(b[at:][:4096]); return b })},
	{"garbage", 2, edit(func(b []byte, at int) []byte { rand.NewChaCha8([32]byte{}).Read(b[at:][:4096]); return b })},
	{"header", 0, edit(func(b []byte, _ int) []byte { b[20]++; return b })},
	{"checkpoint", 0, edit(func(b []byte, _ int) []byte { b[4096+10]++; return b })},
	{"first pages", 1, edit(func(b []byte, _ int) []byte { clear(b[:8192]); return b })},
	{"truncated", wholeFile, edit(func(b []byte, at int) []byte { return b[:at+1] })},
	{"empty", wholeFile, edit(func([]byte, int) []byte { return nil })},
	{"missing", wholeFile, func(fs *vfs.Mem, path string, _ int) error { return fs.Remove(path) }},
	{"unreadable", 2, func(fs *vfs.Mem, path string, at int) error {
		fs.SetHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Name == path && op.Offset <= int64(at) && int64(at) < op.Offset+int64(op.Bytes) {
				return syscall.EIO
			}
			return nil
		})
		return nil
	}},
}

// survive checks that a damaged log relocates, reopens and drains with no further loss.
func survive(t *testing.T, fs *vfs.Mem, l *Log) {
	t.Helper()
	check(t, l.Trim(0, 1<<60))
	before := lost(t, l)
	for range 40 {
		cycle(t, l, 800)
	}
	l.wal.Press(true)
	settle()
	want := bounds(l)
	check(t, l.Close())
	l = open(t, fs, 0)
	if n := lost(t, l); n != before || bounds(l) != want {
		t.Fatalf("%d records lost, %d before; bounds %v, want %v", n, before, bounds(l), want)
	}
	check(t, l.Trim(1, 1<<60))
	settle()
	check(t, l.Close())
	if l = open(t, fs, 0); l.Salvaged() != nil || l.DiskBytes() > BytesMin {
		t.Fatalf("after the drain: %q, %d bytes", l.Salvaged(), l.DiskBytes())
	}
}

func TestDamageCostsOnlyTheDamagedRecords(t *testing.T) {
	intact, used, want := backlog(t)
	all, _ := files(intact)
	rng := rand.New(rand.NewPCG(3, 4))
	for _, d := range damages {
		for _, i := range []int{0, len(used) - 2, len(used) - 1, len(used)} {
			simulate(t, fmt.Sprint(d.name, "/", i), func(t *testing.T) {
				fs := intact.Clone()
				check(t, d.apply(fs, all[i], 4096*(2+rng.IntN(20))))
				l := open(t, fs, 0)
				tailLost := i == len(used)-1 && d.lostMax == wholeFile
				if n := lost(t, l); !tailLost && (n > d.lostMax || bounds(l) != want) || string(l.State()) != "state" {
					t.Fatalf("%d records lost; bounds %v, want %v; state %q", n, bounds(l), want, l.State())
				}
				if i < len(used) && len(l.Salvaged()) == 0 {
					t.Fatal("the damage was not reported")
				}
				survive(t, fs, l)
			})
		}
	}
}

func TestDamageWhileRunning(t *testing.T) {
	for _, d := range damages {
		simulate(t, d.name, func(t *testing.T) {
			fs := vfs.NewMem()
			l := open(t, fs, 0)
			add(t, l, 1, 20_000)
			for range 20 {
				cycle(t, l, 20_000)
			}
			paths, _ := files(fs)
			check(t, d.apply(fs, paths[0], 8192))
			l.wal.Press(true)
			settle()
			if now, _ := files(fs); slices.Contains(now, paths[0]) && l.wal.Usage().Segments > 2 || lost(t, l) > d.lostMax {
				t.Fatalf("files %v, %d records lost", now, lost(t, l))
			}
			survive(t, fs, l)
		})
	}
}

func TestDamageInEveryFile(t *testing.T) {
	intact, used, _ := backlog(t)
	all, _ := files(intact)
	for _, d := range damages {
		simulate(t, d.name, func(t *testing.T) {
			fs := intact.Clone()
			for _, path := range all {
				check(t, d.apply(fs, path, 40960))
			}
			l := open(t, fs, 0)
			first, last := l.Bounds(1)
			if n := 105 - int(last+1-first) + lost(t, l); n > d.lostMax*len(used) {
				t.Fatalf("%d records lost", n)
			}
			survive(t, fs, l)
		})
	}
}

func TestIndexOfALostLastRecordIsNotReused(t *testing.T) {
	for name, end := range map[string]func(*Log) error{
		"close": (*Log).Close,
		"state": func(l *Log) error { return l.SetState([]byte("processed 2")) },
	} {
		fs := vfs.NewMem()
		l := open(t, fs, 0)
		add(t, l, 0, 80)
		add(t, l, 0, 80)
		check(t, end(l))
		fs = fs.CrashClone(nil)
		paths, _ := files(fs)
		check(t, fs.Mutate(paths[0], func(b []byte) []byte { b[bytes.Index(b, content(0, 2, 80))]++; return b }))
		l = open(t, fs, 0)
		if next := add(t, l, 0, 80); next != 3 || lost(t, l) != 1 || len(l.Salvaged()) != 1 {
			t.Errorf("%s: next index %d, %d lost, %q", name, next, lost(t, l), l.Salvaged())
		}
	}
}
