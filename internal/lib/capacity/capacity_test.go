package capacity

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestLimit(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		has        Resources
		configured int
		want       Limit
	}{
		{Resources{16 * gib, 1 << 20}, 0, Limit{524_288, 1_043_576, Memory}},
		{Resources{gib / 2, 1 << 20}, 0, Limit{50_000, 1_043_576, Minimum}},
		{Resources{}, 0, Limit{50_000, 0, Minimum}},
		{Resources{16 * gib, 65_536}, 0, Limit{55_536, 60_536, Files}},
		{Resources{16 * gib, 51_200}, 0, Limit{50_000, 50_600, Files}},
		{Resources{16 * gib, 20_000}, 0, Limit{19_488, 19_744, Files}},
		{Resources{16 * gib, 256}, 0, Limit{128, 192, Files}},
		{Resources{gib, 65_536}, 65_000, Limit{65_000, 65_268, Setting}},
		{Resources{gib, 20_000}, 10, Limit{10, 19_744, Setting}},
		{Resources{gib, 20_000}, 100_000, Limit{19_488, 19_744, Files}},
	} {
		if got := c.has.Limit(c.configured); got != c.want {
			t.Errorf("%+v, configured %d: got %+v, want %+v", c.has, c.configured, got, c.want)
		}
	}
}

func TestMemoryIsTheLowestLimit(t *testing.T) {
	root := fstest.MapFS{}
	for _, step := range []struct {
		file, text string
		want       int64
	}{
		{"proc/self/cgroup", "4:cpu,memory:/docker/x\n0::/a/b", 0},
		{"proc/meminfo", "MemTotal:      8 kB\nMemFree: 1 kB", 8192},
		{"sys/fs/cgroup/a/b/memory.max", "max", 8192},
		{"sys/fs/cgroup/other/memory.max", "1", 8192},
		{"sys/fs/cgroup/memory/docker/x/memory.limit_in_bytes", "9223372036854771712", 8192},
		{"sys/fs/cgroup/a/memory.max", "7000", 7000},
		{"sys/fs/cgroup/a/b/memory.high", "6000", 6000},
		{"sys/fs/cgroup/memory.max", "5000", 5000},
		{"sys/fs/cgroup/memory/memory.limit_in_bytes", "4000", 4000},
	} {
		root[step.file] = &fstest.MapFile{Data: []byte(step.text + "\n")}
		if got := memory(root, math.MaxInt64); got != step.want {
			t.Errorf("after adding %s: got %d, want %d", step.file, got, step.want)
		}
	}
}

func TestDetectRespectsGOMEMLIMIT(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	if got := Detect(); got.MemoryBytes != 64<<20 || got.Files == 0 {
		t.Errorf("got %+v, want 64 MiB and a file limit", got)
	}
}

func TestHalfOpenFollowsMemoryAndDescriptors(t *testing.T) {
	for r, want := range map[Resources]int{
		{}:                                     4096,
		{MemoryBytes: 1 << 30}:                 4096,
		{MemoryBytes: 12 << 30}:                32768,
		{MemoryBytes: 12 << 30, Files: 16_000}: 12_000,
	} {
		if got := r.HalfOpen(); got != want {
			t.Errorf("%+v: got %d places, want %d", r, got, want)
		}
	}
}
