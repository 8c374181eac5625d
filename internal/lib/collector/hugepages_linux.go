package collector

import (
	"bytes"
	"context"
	"os"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	hugePageSettings = "/sys/kernel/mm/transparent_hugepage/"
	hugePageBytes    = 2 << 20
	// A smaller heap has too few TLB misses to repay the copying.
	hugeHeapBytesMin = 256 << 20
	collapseEvery    = 10 * time.Second
	// A process that grows by more than this share between two rounds is restoring its state, which the copying would delay.
	growingShare = 16
	// collapseRest is the pause after a conversion, in multiples of its duration. A node that has just started needs its
	// CPU time to catch up.
	collapseRest = 20
)

// UseHugePages moves a large heap to transparent huge pages, until ctx ends. Each message of a large fleet touches a dozen
// pages that are not in the TLB. Most distributions provide huge pages only on request, and the Go runtime does not ask.
//
// Unlike MADV_HUGEPAGE, it converts only ranges that are entirely resident, so memory use does not grow and no page fault
// waits for compaction. It has no effect before Linux 6.1, or with GODEBUG=disablethp=1.
func UseHugePages(ctx context.Context) {
	if !hugePagesOnRequest() {
		return
	}
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}}
	var mapped uint64
	for retry.Sleep(ctx, collapseEvery) == nil {
		metrics.Read(samples)
		before := mapped
		mapped = samples[1].Value.Uint64()
		if samples[0].Value.Uint64() < hugeHeapBytesMin || mapped > before+before/growingShare {
			continue
		}
		for _, m := range anonymousMappings() {
			if collapse(m.StartAddr, m.EndAddr) == unix.ENOMEM {
				break // physical memory is fragmented
			}
		}
	}
}

func hugePagesOnRequest() bool {
	mode, _ := os.ReadFile(hugePageSettings + "enabled") // absent if the kernel has no support
	size, _ := os.ReadFile(hugePageSettings + "hpage_pmd_size")
	return bytes.Contains(mode, []byte("[madvise]")) && string(bytes.TrimSpace(size)) == strconv.Itoa(hugePageBytes)
}

// anonymousMappings returns the heap and the runtime's metadata; nothing if /proc is not mounted.
func anonymousMappings() []*procfs.ProcMap {
	self, err := procfs.Self()
	if err != nil {
		return nil
	}
	all, _ := self.ProcMaps()
	return slices.DeleteFunc(all, func(m *procfs.ProcMap) bool {
		return !m.Perms.Write || m.Pathname != "" && !strings.HasPrefix(m.Pathname, "[anon:")
	})
}

// collapse converts the resident parts of an address range. It skips pages that are busy, and stops at other errors.
func collapse(from, to uintptr) error {
	pages := make([]byte, hugePageBytes/os.Getpagesize())
	for at := (from + hugePageBytes - 1) &^ (hugePageBytes - 1); at+hugePageBytes <= to; at += hugePageBytes {
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, at, hugePageBytes, uintptr(unsafe.Pointer(&pages[0])))
		if errno != 0 || bytes.IndexByte(pages, 0) >= 0 {
			continue
		}
		began := time.Now()
		if _, _, errno = unix.Syscall(unix.SYS_MADVISE, at, hugePageBytes, unix.MADV_COLLAPSE); errno != 0 && errno != unix.EAGAIN {
			return errno
		}
		if rest := collapseRest * time.Since(began); rest > time.Millisecond { // else the page was huge already
			time.Sleep(min(rest, time.Second))
		}
	}
	return nil
}
