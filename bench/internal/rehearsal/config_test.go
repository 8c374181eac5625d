package rehearsal

import (
	"cmp"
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
		interval: variable(t, "INTERVAL", "30s", time.ParseDuration),
		sabotage: variable(t, "SABOTAGE", "0", strconv.ParseBool),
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

// logMiB is about what the run writes. With the whole disk as its budget, the log would need hours to reach its final size.
func (c *config) logMiB() int {
	const messageBytes = 60
	return max(24, int(c.rate()*c.duration.Seconds()*messageBytes/mib), c.devices/400)
}
