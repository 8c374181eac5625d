package collector

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

func TestCollapseConvertsOnlyResidentRanges(t *testing.T) {
	if !hugePagesOnRequest() {
		t.Skip("transparent huge pages are not in madvise mode")
	}
	// The inaccessible rest keeps the two huge pages in a mapping of their own.
	reserved, err := unix.Mmap(-1, 0, 4*hugePageBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(reserved)
	memory := reserved[hugePageBytes-uintptr(unsafe.Pointer(&reserved[0]))%hugePageBytes:][:2*hugePageBytes]
	if err := unix.Mprotect(memory, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	for i := range hugePageBytes * 3 / 2 {
		memory[i] = 1
	}
	from := uintptr(unsafe.Pointer(&memory[0]))
	if !slices.ContainsFunc(anonymousMappings(), func(m *procfs.ProcMap) bool { return m.StartAddr == from }) {
		t.Errorf("no mapping starts at %x", from)
	}
	usage := regexp.MustCompile(fmt.Sprintf(`(?ms)^%x-.*?^Rss: +(\d+).*?^AnonHugePages: +(\d+)`, from))
	var resident, huge string
	for try := 0; try < 100 && huge != "2048"; try++ { // a page can be busy
		if err := collapse(from, from+2*hugePageBytes); err != nil {
			t.Skipf("the kernel provides no huge page: %v", err)
		}
		smaps, _ := os.ReadFile("/proc/self/smaps")
		if m := usage.FindStringSubmatch(string(smaps)); m != nil {
			resident, huge = m[1], m[2]
		}
	}
	if resident != "3072" || huge != "2048" {
		t.Errorf("%s KiB resident, %s in huge pages; want 3072 and 2048", resident, huge)
	}
}
