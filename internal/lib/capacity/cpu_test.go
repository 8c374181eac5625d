package capacity

import (
	"testing"
	"testing/fstest"
	"time"
)

func textFiles(texts map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for name, text := range texts {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestIdleTimeCountsOnlyAllowedCores(t *testing.T) {
	root := textFiles(map[string]string{
		"proc/self/status": "Cpus_allowed:\td\nCpus_allowed_list:\t0,2-3\nMems_allowed:\t1\n",
		"proc/stat":        "cpu  2 9 9 9999 9 0\ncpu0 1 1 1 100 100 0\ncpu1 1 1 1 5000 0 0\ncpu2 1 1 1 300 0 0\ncpu3 1 1 1 400 0 0\nintr 3\n",
	})
	if got := idleTime(root); got != 9*time.Second {
		t.Errorf("idle for %v, want 9s", got)
	}
	if got := idleTime(fstest.MapFS{}); got >= 0 {
		t.Errorf("idle for %v without /proc, want a negative value", got)
	}
}

func TestCPUQuotaIsTheLowestOfAllCgroups(t *testing.T) {
	for want, texts := range map[float64]map[string]string{
		0.5: {"proc/self/cgroup": "0::/a/b", "sys/fs/cgroup/a/b/cpu.max": "max 100000", "sys/fs/cgroup/a/cpu.max": "50000 100000"},
		1.5: {"proc/self/cgroup": "3:cpu,cpuacct:/x", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "150000\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n"},
		8:   {"proc/self/cgroup": "3:cpu:/", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000"},
	} {
		if got := cpuQuota(textFiles(texts), 8); got != want {
			t.Errorf("%v: %v cores, want %v", texts, got, want)
		}
	}
}

func TestWaitTimeAddsAllThreads(t *testing.T) {
	root := textFiles(map[string]string{"proc/self/task/1/schedstat": "5 1000 2\n", "proc/self/task/7/schedstat": "9 2000 3\n"})
	if got := waitTime(root); got != 3*time.Microsecond {
		t.Errorf("waited for %v, want 3µs", got)
	}
}
