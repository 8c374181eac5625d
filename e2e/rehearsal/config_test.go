package rehearsal

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

const mib = 1 << 20

// config has the variables of the make targets.
type config struct {
	binary, agent, report string // paths
	server                string // of the database: "" for the embedded store, "local" for a new PostgreSQL, or the URL of a superuser
	devices, shards       int
	duration, interval    time.Duration
	sabotage              bool
	busy                  bool // the machine has other load
}

func variable[T any](t *testing.T, name, fallback string, parse func(string) (T, error)) T {
	value, err := parse(cmp.Or(os.Getenv("REHEARSAL_"+name), fallback))
	if err != nil {
		t.Fatalf("invalid %s: %v", name, err)
	}
	return value
}

func readConfig(t *testing.T) config {
	c := config{
		binary:   os.Getenv("REHEARSAL_BINARY"),
		agent:    os.Getenv("REHEARSAL_AGENT"),
		report:   os.Getenv("REHEARSAL_REPORT"),
		server:   os.Getenv("REHEARSAL_DATABASE"),
		devices:  variable(t, "DEVICES", "100000", strconv.Atoi),
		shards:   variable(t, "SHARDS", "24", strconv.Atoi),
		duration: variable(t, "DURATION", "75m", time.ParseDuration),
		interval: variable(t, "INTERVAL", "60s", time.ParseDuration),
		sabotage: variable(t, "SABOTAGE", "0", strconv.ParseBool),
		busy:     variable(t, "BUSY", "0", strconv.ParseBool),
	}
	if c.binary == "" {
		t.Skip("make rehearsal runs it")
	}
	if c.devices < 300 || c.interval < 100*time.Millisecond || c.duration < max(time.Minute, 4*c.interval) {
		t.Fatal("a rehearsal needs at least 300 devices, an interval of 100ms, and a duration of one minute and four intervals")
	}
	return c
}

// share returns a percentage of the duration.
func (c *config) share(percent time.Duration) time.Duration { return c.duration * percent / 100 }

// patience bounds each wait.
func (c *config) patience() time.Duration {
	return max(2*time.Minute, c.share(30), time.Duration(c.devices)*5*time.Millisecond)
}

func (c *config) rate() float64 { return float64(c.devices) / c.interval.Seconds() }

// memoryMiB follows docs/guides/sizing.md: 2 GB for 100,000 devices.
func (c *config) memoryMiB() int { return 512 + c.devices*1536/100_000 }

// logEnviron lets the log reach its final size within the run, which takes hours with the default wal.snapshot_kib.
// The other settings keep their defaults in a full run, and shrink with a shorter one.
func (c *config) logEnviron() []string {
	const messageBytes = 50
	written := int(c.rate() * c.duration.Seconds() * messageBytes)
	scale := min(1, c.duration.Minutes()/75)
	return []string{
		fmt.Sprint("SLUICE_WAL_SNAPSHOT_KIB=", max(16, written/10/c.shards>>10)),
		fmt.Sprintf("SLUICE_WAL_SEGMENT_MIB=%.0f", max(1, 16*scale)),
		fmt.Sprintf("SLUICE_WAL_TRAILING_ENTRIES=%.0f", 8192*scale),
		fmt.Sprintf("SLUICE_WAL_REPLAY_TIME=%.0fms", 2000*scale),
		fmt.Sprintf("SLUICE_FLUSH_RETAIN=%.0fs", 900*scale),
	}
}
