package capacity

import (
	"cmp"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// Detect returns the resources of this process. Memory is the lowest of physical memory, the limits of the enclosing
// cgroups (v1 or v2) and GOMEMLIMIT; outside Linux, only the last is known.
func Detect() Resources {
	r := Resources{MemoryBytes: memory(os.DirFS("/"), configuredLimit())}
	var files syscall.Rlimit // the Go runtime has raised the soft limit to the hard one
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		r.Files = int(min(files.Cur, math.MaxInt32))
	}
	return r
}

// WithMemory lowers the memory to a configured number of bytes, unless that is 0.
func (r Resources) WithMemory(bytes int64) Resources {
	if bytes > 0 && (r.MemoryBytes == 0 || bytes < r.MemoryBytes) {
		r.MemoryBytes = bytes
	}
	return r
}

// runtimePercent of the memory is for the Go runtime. The rest is for program text and the kernel's socket buffers.
const runtimePercent = 90

// replacedLimit is the runtime's limit before LimitRuntime changed it, or 0.
var replacedLimit atomic.Int64

// configuredLimit is the runtime's limit as the operator has set it.
func configuredLimit() int64 { return cmp.Or(replacedLimit.Load(), debug.SetMemoryLimit(-1)) }

// LimitRuntime makes the garbage collector respect the memory, unless GOMEMLIMIT already does. The Go runtime ignores
// cgroups, so garbage alone could otherwise get the process killed.
func (r Resources) LimitRuntime() {
	if r.MemoryBytes > 0 && r.MemoryBytes < configuredLimit() {
		replacedLimit.CompareAndSwap(0, debug.SetMemoryLimit(r.MemoryBytes/100*runtimePercent))
	}
}

// memory lowers limit to what the files below root allow, and returns 0 if nothing limits it.
func memory(root fs.FS, limit int64) int64 {
	var kib int64
	if _, err := fmt.Sscanf(read(root, "proc/meminfo"), "MemTotal: %d", &kib); err == nil {
		limit = min(limit, kib<<10)
	}
	for line := range strings.SplitSeq(read(root, "proc/self/cgroup"), "\n") {
		_, rest, _ := strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			limit = min(limit, cgroupLimit(root, "sys/fs/cgroup", group, "memory.max", "memory.high"))
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			limit = min(limit, cgroupLimit(root, "sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
		}
	}
	if limit == math.MaxInt64 {
		return 0
	}
	return limit
}

// cgroupLimit returns the lowest value of the named files in a group and its ancestors. A container may see only its own
// group, as the root.
func cgroupLimit(root fs.FS, mount, group string, names ...string) int64 {
	limit := int64(math.MaxInt64)
	for group = path.Join("/", group); ; group = path.Dir(group) {
		for _, name := range names {
			if n, err := strconv.ParseInt(read(root, path.Join(mount, group, name)), 10, 64); err == nil {
				limit = min(limit, n)
			}
		}
		if group == "/" {
			return limit
		}
	}
}

// read returns "" for a file that cannot be read.
func read(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(data))
}
