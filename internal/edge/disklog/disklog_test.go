package disklog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, fs vfs.FS, bytesMax int64) *Log {
	t.Helper()
	l, err := Open(slog.New(slog.DiscardHandler), Config{Dir: "q", FS: fs, BytesMax: bytesMax})
	check(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func content(lane int, index uint64, size int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, 0xa5<<56|uint64(lane)<<48|index), size/8)
}

func add(t *testing.T, l *Log, lane, size int) uint64 {
	t.Helper()
	_, last := l.Bounds(lane)
	last, err := l.Append(lane, content(lane, last+1, size))
	check(t, err)
	return last
}

// cycle writes like the queue: journal records, then a batch that replaces them.
func cycle(t *testing.T, l *Log, batchBytes int) {
	t.Helper()
	var last uint64
	for range 10 {
		last = add(t, l, 0, 8000)
	}
	add(t, l, 1, batchBytes)
	check(t, l.Trim(0, last-1))
}

// lost verifies all records and counts the damaged ones.
func lost(t *testing.T, l *Log) (n int) {
	t.Helper()
	for lane := range Lanes {
		for i, last := l.Bounds(lane); i <= last; i++ {
			got, err := l.Read(lane, i)
			if errors.Is(err, ErrDamaged) {
				n++
			} else if err != nil || len(got) == 0 || !bytes.Equal(got, content(lane, i, len(got))) {
				t.Fatalf("record %d of lane %d is wrong: %v", i, lane, err)
			}
		}
	}
	return n
}

func bounds(l *Log) (b [Lanes][2]uint64) {
	for lane := range b {
		b[lane][0], b[lane][1] = l.Bounds(lane)
	}
	return b
}

func files(fs vfs.FS) (paths []string, total int64) {
	names, _ := fs.List("q")
	for _, name := range names {
		if f, err := fs.OpenRead("q/" + name); err == nil {
			if size, _ := f.Size(); strings.Contains(name, ".wal") {
				paths, total = append(paths, "q/"+name), total+size
			}
			f.Close()
		}
	}
	return paths, total
}

// settle lets the janitor finish, in simulated time.
func settle() { time.Sleep(5 * time.Second) }

func simulate(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

func TestIndexesAndStateSurviveAnEmptyLog(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs, 0)
	state := content(9, 9, StateBytesMax)
	check(t, l.SetState(state))
	for range 20 {
		check(t, l.Trim(2, add(t, l, 2, RecordBytesMax)+5))
	}
	l = open(t, fs.CrashClone(nil), 0)
	if got := bounds(l); got != [Lanes][2]uint64{{1, 0}, {1, 0}, {21, 20}, {1, 0}} || !bytes.Equal(l.State(), state) || l.Bytes(2) != 0 {
		t.Fatalf("bounds %v, state of %d bytes, %d live bytes", got, len(l.State()), l.Bytes(2))
	}
}

func TestFilesStayWithinTheLimit(t *testing.T) {
	for _, limit := range []int64{BytesMin, 20 << 20} {
		for _, size := range []int{10_000, 270_000, 350_000, 400_000} {
			simulate(t, fmt.Sprint(limit, "/", size), func(t *testing.T) {
				fs := vfs.NewMem()
				l := open(t, fs, limit)
				for i := range 150 + l.Capacity()/int64(size) {
					for l.Bytes(1)+int64(size)+100_000 > l.Capacity() {
						first, _ := l.Bounds(1)
						check(t, l.Trim(1, first))
					}
					cycle(t, l, size)
					time.Sleep(10 * time.Millisecond)
					if _, total := files(fs); total > limit {
						t.Fatalf("cycle %d: files have %d bytes", i, total)
					}
				}
				if n := lost(t, l); n > 0 {
					t.Fatalf("%d records lost", n)
				}
				check(t, l.Trim(1, 1<<60))
				settle()
				if _, total := files(fs); total > BytesMin+segmentBytes || total != l.DiskBytes() {
					t.Fatalf("after the drain: files have %d bytes, DiskBytes is %d", total, l.DiskBytes())
				}
			})
		}
	}
}

func TestLimitCanChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		l := open(t, fs, 2<<30)
		for _, limit := range []int64{BytesMin, 1 << 30, BytesMin} {
			settle()
			l.SetBytesMax(limit)
			for range 60 {
				cycle(t, l, 10_000)
			}
			settle()
			if _, total := files(fs); total > limit || lost(t, l) > 0 {
				t.Fatalf("limit %d: files have %d bytes, %d records lost", limit, total, lost(t, l))
			}
		}
	})
}

func TestOneSyncPerAppendAndNoneWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		l := open(t, fs, 0)
		settle()
		var ops atomic.Int64
		fs.SetHook(func(op vfs.Op) error {
			if op.Name != "q/ends" || op.Kind != vfs.OpWrite { // which stays in the page cache
				ops.Add(1)
			}
			return nil
		})
		for range 10 {
			add(t, l, 0, 100)
			time.Sleep(time.Minute)
		}
		time.Sleep(24 * time.Hour)
		if got := ops.Load(); got != 22 {
			t.Fatalf("%d operations, want a write and a sync for each of 10 records and one marker", got)
		}
	})
}

func TestFullDiskCanBeDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		l := open(t, fs, 64<<20)
		for range 30 {
			add(t, l, 0, 100_000)
		}
		settle()
		fs.SetHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpCreate && strings.Contains(op.Name, ".wal") {
				return syscall.ENOSPC
			}
			return nil
		})
		for ; !l.Full(); settle() {
			add(t, l, 0, 100_000)
		}
		check(t, l.Close())
		l = open(t, fs, 64<<20)
		settle()
		if _, err := l.Append(0, []byte("x")); !errors.Is(err, ErrFull) {
			t.Fatalf("append to the journal: %v", err)
		}
		add(t, l, 1, 400_000)
		check(t, l.SetState([]byte("state")))
		check(t, l.Trim(0, 1<<60))
		settle()
		add(t, l, 0, 100_000)
	})
}

func TestPowerLossIsNotDamage(t *testing.T) {
	fs, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
	l := open(t, fs, 0)
	var mu sync.Mutex
	var clones []*vfs.Mem
	fs.SetHook(func(op vfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		rotating := op.Kind == vfs.OpRename || op.Kind == vfs.OpWrite && op.Offset == 4096
		if rotating && rng.IntN(2) == 0 || op.Kind == vfs.OpSync && rng.IntN(50) == 0 {
			clones = append(clones, fs.CrashClone(rng))
		}
		return nil
	})
	for range 100 {
		mu.Lock()
		clones = nil
		mu.Unlock()
		want := bounds(l)
		cycle(t, l, 10_000)
		mu.Lock()
		crashed := slices.Clone(clones)
		mu.Unlock()
		for _, clone := range crashed {
			t.Run("crash", func(t *testing.T) {
				for range 2 {
					l := open(t, clone, 0)
					got := bounds(l)
					if lost(t, l) > 0 || l.Salvaged() != nil || got[0][0] < want[0][0] || got[0][1] < want[0][1] || got[1][0] != 1 || got[1][1] < want[1][1] {
						t.Fatalf("bounds %v, acknowledged %v, %d lost, %q", got, want, lost(t, l), l.Salvaged())
					}
					add(t, l, 0, 80)
					check(t, l.Close())
				}
			})
		}
	}
}

func TestHeapDoesNotGrowWithTheBacklog(t *testing.T) {
	testenv.Long(t)
	t.Chdir(t.TempDir())
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	l := open(t, nil, 1<<30)
	for range 200 {
		_, err := l.Append(1, slices.Repeat([][]byte{{1}}, 5000)...)
		check(t, err)
	}
	check(t, l.Close())
	before := heap()
	l = open(t, nil, 1<<30)
	grown := heap() - before
	t.Logf("%d bytes of heap", grown)
	if _, last := l.Bounds(1); last != 1e6 || grown > 1<<20 {
		t.Fatalf("%d records take %d bytes of heap", last, grown)
	}
}
