package report

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// Run is what it takes to repeat a measurement.
type Run struct {
	Command string    `json:"command"`
	Seed    uint64    `json:"seed"`
	Version string    `json:"version"`
	Began   time.Time `json:"began"`
	Seconds float64   `json:"seconds"`
	Machine Machine   `json:"machine"`
	// Stolen is the part of the machine's CPU time that its hypervisor gave to others during the run ("steal time").
	Stolen float64 `json:"cpu_stolen"`

	ticks cpuTicks // at the beginning
}

// Begin describes a run that begins now.
func Begin(command, version string, seed uint64) Run {
	return Run{Command: command, Seed: seed, Version: version, Began: time.Now().UTC(), Machine: ThisMachine(), ticks: parseTicks(procField("stat", "cpu "))}
}

// End adds what is known afterwards.
func (r *Run) End() {
	r.Seconds = time.Since(r.Began).Seconds()
	r.Stolen = parseTicks(procField("stat", "cpu ")).stolenSince(r.ticks)
}

// stolenMax is less than equal runs differ by.
const stolenMax = 0.03

// Doubts are the reasons why times and rates may be worse than on a quiet machine.
func (r Run) Doubts() (out []string) {
	if r.Seconds < 1 { // it has only calculated
		return nil
	}
	if r.Machine.Load > float64(r.Machine.Cores) {
		out = append(out, "The machine was busy when this run began: measured times and rates may be worse than on a quiet one.")
	}
	if r.Stolen > stolenMax {
		out = append(out, fmt.Sprintf("CPU steal time was %.0f %% during the run: measured times and rates are worse than on a quiet machine.", 100*r.Stolen))
	}
	return out
}

// cpuTicks is the time of all cores since the machine started.
type cpuTicks struct{ all, stolen float64 }

// parseTicks reads the line "cpu" of /proc/stat. Its eighth number is steal; those behind it are parts of the first two.
func parseTicks(line string) (t cpuTicks) {
	fields := strings.Fields(line)
	if len(fields) < 8 {
		return t
	}
	for _, f := range fields[:8] {
		t.stolen, _ = strconv.ParseFloat(f, 64) // the kernel writes numbers
		t.all += t.stolen
	}
	return t
}

func (t cpuTicks) stolenSince(before cpuTicks) float64 {
	return (t.stolen - before.stolen) / max(1, t.all-before.all)
}

// Machine is where a run took place. What the system does not tell is zero.
type Machine struct {
	CPU         string  `json:"cpu,omitempty"`
	Cores       int     `json:"cores"`
	MemoryBytes uint64  `json:"memory_bytes,omitempty"`
	System      string  `json:"system"`
	Load        float64 `json:"load_average"` // of the minute before the run: what else was going on
}

// ThisMachine describes the machine as it is now.
func ThisMachine() Machine {
	m := Machine{CPU: procField("cpuinfo", "model name"), Cores: runtime.NumCPU(), System: runtime.GOOS + "/" + runtime.GOARCH + ", " + runtime.Version()}
	if kib, err := strconv.ParseUint(strings.TrimSuffix(procField("meminfo", "MemTotal"), " kB"), 10, 64); err == nil {
		m.MemoryBytes = kib << 10
	}
	first, _, _ := strings.Cut(procField("loadavg", ""), " ")
	m.Load, _ = strconv.ParseFloat(first, 64) // zero where there is none
	return m
}

// procField is the rest of the first line of a file in /proc that begins with name.
func procField(file, name string) string {
	b, _ := os.ReadFile("/proc/" + file) // other systems have none
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			return strings.Trim(rest, " \t\n:")
		}
	}
	return ""
}

func (m Machine) String() string {
	s := fmt.Sprintf("%d cores", m.Cores)
	if m.CPU != "" {
		s += " (" + m.CPU + ")"
	}
	if m.MemoryBytes > 0 {
		s += fmt.Sprintf(", %.0f GiB", float64(m.MemoryBytes)/(1<<30))
	}
	return fmt.Sprintf("%s, %s; load average %.1f at the start", s, m.System, m.Load)
}
