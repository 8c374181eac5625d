package million

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// What a run is expected to take, from docs/guides/sizing.md. They are low rather than high: they refuse what
// cannot work, and the reserves stop what turns out not to.
const (
	nodes            = 3
	nodeBytes        = 128 * mib // without devices
	deviceBytes      = 2000      // live, on each node
	garbageBytesMax  = 512 * mib // of a node: as much as is live, up to this
	messageDiskBytes = 50        // log and store, on each node
	nodeDiskBytes    = 128 * mib
	faultAllowance   = 2 * time.Minute // of load, for each fault
	filesBeside      = 500             // segments, peers, HTTP

	// The run ends when less is left. Both last for some seconds at any rate that was seen.
	memoryReserve = 512 * mib
	diskReserve   = 1 * gib
)

// resources are what a machine has left, or what a run needs.
type resources struct {
	memory, disk int64 // bytes
	files        int64 // that one process may have open
}

// needs estimates what the run takes, reserves included.
func (c *Config) needs() resources {
	s := c.shape()
	live := int64(s.devices) * deviceBytes
	load := c.Interval + c.Duration
	for _, f := range c.Faults {
		if f != faultsNone {
			load += faultAllowance
		}
	}
	return resources{
		memory: nodes*(nodeBytes+live+min(live, garbageBytesMax)) + memoryReserve,
		disk:   nodes*(nodeDiskBytes+int64(min(s.rate()*load.Seconds()*messageDiskBytes, 1<<60))) + diskReserve,
		files:  int64(s.connections()) + filesBeside,
	}
}

// suffice says what is lacking for a run that needs so much, with its data in dir.
func (have resources) suffice(need resources, dir string) error {
	var errs []error
	if have.memory < need.memory {
		errs = append(errs, fmt.Errorf("the run needs at least %s of memory and %s are available: use fewer --devices", size(need.memory), size(have.memory)))
	}
	if have.disk < need.disk {
		errs = append(errs, fmt.Errorf("the run needs at least %s of disk and %s are free in %s: use another --data, a shorter --duration or a longer --interval", size(need.disk), size(have.disk), dir))
	}
	if have.files < need.files {
		errs = append(errs, fmt.Errorf("the run needs %d open files and the limit is %d: raise ulimit -n, or use fewer --direct or more --gateway-devices", need.files, have.files))
	}
	return errors.Join(errs...)
}

// exhausted says why a run must not go on.
func (have resources) exhausted() error {
	switch {
	case have.memory < memoryReserve:
		return fmt.Errorf("stopped because memory is low (%s left): use fewer --devices", size(have.memory))
	case have.disk < diskReserve:
		return fmt.Errorf("stopped because disk space is low (%s left): use another --data or a shorter --duration", size(have.disk))
	}
	return nil
}

func size(bytes int64) string { return fmt.Sprintf("%.1f GiB", float64(bytes)/gib) }

// available looks at the machine, and at the disk that dir is on or would be on.
func available(dir string) (resources, error) {
	memory, err := availableMemory(os.DirFS("/"))
	if err != nil {
		return resources{}, err
	}
	var disk syscall.Statfs_t
	for err = syscall.Statfs(dir, &disk); errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir); err = syscall.Statfs(dir, &disk) {
		dir = filepath.Dir(dir)
	}
	if err != nil {
		return resources{}, fmt.Errorf("read free space of %s: %w", dir, err)
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return resources{}, fmt.Errorf("read the limit of open files: %w", err)
	}
	return resources{memory: memory, disk: int64(disk.Bavail * uint64(disk.Bsize)), files: int64(min(files.Cur, 1<<31))}, nil
}

// availableMemory is what the kernel could give without swapping, or less within a cgroup (v2) that has a limit.
func availableMemory(root fs.FS) (int64, error) {
	kib, ok := number(root, "proc/meminfo", "MemAvailable:")
	if !ok {
		return 0, errors.New("read MemAvailable of /proc/meminfo: this benchmark needs Linux")
	}
	free := kib << 10
	own, _ := fs.ReadFile(root, "proc/self/cgroup") // without it, the root of the hierarchy is looked at
	_, group, _ := strings.Cut(string(own), "0::")
	group, _, _ = strings.Cut(group, "\n")
	for group = filepath.Clean("/" + group); ; group = filepath.Dir(group) {
		dir := filepath.Join("sys/fs/cgroup", group)
		if limit, ok := number(root, dir+"/memory.max", ""); ok {
			held, _ := number(root, dir+"/memory.stat", "anon ") // the page cache gives way
			free = min(free, limit-held)
		}
		if group == "/" {
			return free, nil
		}
	}
}

// number reads the one behind the prefix of a line.
func number(root fs.FS, file, prefix string) (int64, bool) {
	text, _ := fs.ReadFile(root, file) // a file that is not there has no number
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			digits, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(digits, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}

// diskUsage is the size of the files below dir.
func diskUsage(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, _ error) error { // files come and go meanwhile
		if d != nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}
