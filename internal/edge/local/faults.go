package local

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// The faults that clients cause or suffer. Each text is a log message and a problem of the site.
const (
	faultLogin     = "local login failed"
	faultProtocol  = "local connection failed"
	faultPublish   = "local publish refused"
	faultForward   = "mapped publish not forwarded"
	faultSubscribe = "local subscription refused"
	faultDropped   = "message to a local subscriber dropped"
	faultLimit     = "limit of the local broker reached"
	faultTakeover  = "local client ID is repeatedly taken over"
)

const (
	// faultLifetime is long, because each change of the problems costs uplink traffic.
	faultLifetime = time.Hour
	// After logBurst lines, a fault is logged once per logInterval, which spares the flash.
	logBurst    = 20
	logInterval = time.Minute
)

// faults logs recurring faults at a limited rate, and remembers the recent ones.
type faults struct {
	logger *slog.Logger

	mu     sync.Mutex
	byText map[string]*fault
}

type fault struct {
	last       time.Time
	limiter    *rate.Limiter
	suppressed int64
	// example tells an operator without access to the log where to look. It is replaced only after faultLifetime.
	example   string
	exampleAt time.Time
}

func (f *faults) report(text string, attrs ...any) {
	f.mu.Lock()
	entry := f.byText[text]
	if entry == nil {
		entry = &fault{limiter: rate.NewLimiter(rate.Every(logInterval), logBurst)}
		f.byText[text] = entry
	}
	if entry.last = time.Now(); entry.last.Sub(entry.exampleAt) >= faultLifetime {
		entry.example, entry.exampleAt = describe(attrs), entry.last
	}
	level := slog.LevelWarn
	if !entry.limiter.Allow() {
		level = slog.LevelDebug
		entry.suppressed++
	} else if entry.suppressed > 0 {
		attrs, entry.suppressed = append(attrs, "suppressed", entry.suppressed), 0
	}
	f.mu.Unlock()
	f.logger.Log(context.Background(), level, text, attrs...)
}

// describe formats the attributes of a log line, with the cause first because the uplink truncates a problem.
func describe(attrs []any) string {
	var cause, details []string
	for pair := range slices.Chunk(attrs, 2) {
		if text := fmt.Sprint(pair[1]); pair[0] == "err" {
			cause = []string{text}
		} else {
			details = append(details, fmt.Sprintf("%s %q", pair[0], text))
		}
	}
	return strings.Join(append(cause, details...), ", ")
}

func (f *faults) recent() (problems []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for text, entry := range f.byText {
		if time.Since(entry.last) < faultLifetime {
			problems = append(problems, text+" within the last hour, for example: "+entry.example)
		}
	}
	slices.Sort(problems)
	return problems
}
