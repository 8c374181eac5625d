package capacity

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// CPU is the processor time of this process and its machine.
type CPU struct {
	Used  time.Duration // by this process since its start
	Idle  time.Duration // total of the cores that this process may run on; negative outside Linux
	Cores float64       // the lowest of GOMAXPROCS and the quotas of the enclosing cgroups
}

// ReadCPU returns the current totals.
func ReadCPU() CPU {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	root := os.DirFS("/")
	return CPU{
		Used:  time.Duration(usage.Utime.Nano() + usage.Stime.Nano()),
		Idle:  idleTime(root),
		Cores: cpuQuota(root, float64(runtime.GOMAXPROCS(0))),
	}
}

// ReadCPUWait returns the total time for which the threads of this process were ready but had no core; 0 if it is unknown.
func ReadCPUWait() time.Duration { return waitTime(os.DirFS("/")) }

func waitTime(root fs.FS) (total time.Duration) {
	threads, _ := fs.ReadDir(root, "proc/self/task") // absent outside Linux
	for _, thread := range threads {
		var ran, waited time.Duration
		if _, err := fmt.Sscan(read(root, path.Join("proc/self/task", thread.Name(), "schedstat")), &ran, &waited); err == nil {
			total += waited
		}
	}
	return total
}

// clockTick is the unit of /proc/stat.
const clockTick = 10 * time.Millisecond

func idleTime(root fs.FS) time.Duration {
	_, allowed, _ := strings.Cut(read(root, "proc/self/status"), "Cpus_allowed_list:")
	allowed, _, _ = strings.Cut(allowed, "\n")
	total := time.Duration(-1)
	for line := range strings.SplitSeq(read(root, "proc/stat"), "\n") {
		var core, busy, idle, ioWait int64
		_, err := fmt.Sscanf(line, "cpu%d %d %d %d %d %d", &core, &busy, &busy, &busy, &idle, &ioWait)
		if err == nil && !strings.HasPrefix(line, "cpu ") && listsCore(allowed, core) {
			total = max(total, 0) + time.Duration(idle+ioWait)*clockTick
		}
	}
	return total
}

// listsCore reports whether a list such as "0-3,8" has a core.
func listsCore(list string, core int64) bool {
	for part := range strings.SplitSeq(list, ",") {
		var first, last int64
		n, _ := fmt.Sscanf(part, "%d-%d", &first, &last)
		if n > 0 && core >= first && core <= max(first, last) {
			return true
		}
	}
	return false
}

// cpuQuota lowers cores to the quotas of the cgroups (v1 or v2). GOMAXPROCS rounds them up to at least two.
func cpuQuota(root fs.FS, cores float64) float64 {
	for line := range strings.SplitSeq(read(root, "proc/self/cgroup"), "\n") {
		_, rest, _ := strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(rest, ":")
		if controllers != "" && !slices.Contains(strings.Split(controllers, ","), "cpu") {
			continue
		}
		for group = path.Join("/", group); ; group = path.Dir(group) {
			text := read(root, path.Join("sys/fs/cgroup", group, "cpu.max"))
			if controllers != "" {
				dir := path.Join("sys/fs/cgroup/cpu", group)
				text = read(root, dir+"/cpu.cfs_quota_us") + " " + read(root, dir+"/cpu.cfs_period_us")
			}
			var quota, period float64
			if _, err := fmt.Sscan(text, &quota, &period); err == nil && quota > 0 {
				cores = min(cores, quota/period)
			}
			if group == "/" {
				break
			}
		}
	}
	return cores
}
