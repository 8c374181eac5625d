package usage

import (
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/procfs"

	"github.com/sluice-iot/sluice/bench"
)

// ServerCPU returns the CPU time of all processes of the database server so far, or 0 if they are not visible here.
func ServerCPU(conn *pgx.Conn) time.Duration {
	backend, err := procfs.NewProc(int(conn.PgConn().PID()))
	if err != nil {
		return 0
	}
	// An unrelated local process can have the ID of a remote backend.
	title, _ := backend.CmdLine()
	stat, err := backend.Stat()
	if words := strings.Fields(strings.Join(title, " ")); err != nil || !slices.Contains(words, "postgres:") || !slices.Contains(words, conn.Config().Database) {
		return 0
	}
	for {
		// A process that exits meanwhile would count twice or not at all.
		exited, running := exitedChildrenCPU(stat.PPID), runningCPU(stat.PPID)
		if exited == exitedChildrenCPU(stat.PPID) {
			return exited + running
		}
	}
}

// runningCPU returns the CPU time of a process and its current children.
func runningCPU(parent int) (total time.Duration) {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if s, err := p.Stat(); err == nil && (s.PID == parent || s.PPID == parent) {
			own, _ := bench.CPUOf(s.PID) // it may have exited just now
			total += own
		}
	}
	return total
}

func exitedChildrenCPU(parent int) time.Duration {
	p, err := procfs.NewProc(parent)
	if err != nil {
		return 0
	}
	s, _ := p.Stat() // zero if the server has stopped
	return time.Duration(s.CUTime+s.CSTime) * clockTick
}

// clockTick is the unit of times in proc(5).
const clockTick = 10 * time.Millisecond
