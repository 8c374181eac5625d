package obs

import (
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Format is how a line of the log looks.
type Format string

// The formats.
const (
	Text Format = "text" // key=value
	JSON Format = "json" // an object a line
)

// Validate names the formats that there are.
func (f Format) Validate() error {
	if f != Text && f != JSON {
		return fmt.Errorf("invalid format %q: use %s or %s", string(f), Text, JSON)
	}
	return nil
}

// ParseLevel reads the name of a level.
func ParseLevel(text string) (slog.Level, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(text)); err != nil {
		return 0, fmt.Errorf("invalid level %q: use debug, info, warn or error", text)
	}
	return l, nil
}

// Log is the handler of a process's logger. See the package's documentation for what it
// does with repeated lines. It owns a timer while there are any.
type Log struct {
	summing
	level *slog.LevelVar
	tap   atomic.Pointer[func(slog.Record)]

	mu     sync.Mutex // leaf
	normal slog.Level // what level goes back to
	until  time.Time  // when; zero: not by itself
	back   *time.Timer
}

// NewLog writes lines of at least level to w.
func NewLog(w io.Writer, format Format, level slog.Level) *Log {
	l := &Log{level: &slog.LevelVar{}, normal: level}
	l.level.Set(level)
	opt := &slog.HandlerOptions{Level: l.level}
	var out slog.Handler = slog.NewTextHandler(w, opt)
	if format == JSON {
		out = slog.NewJSONHandler(w, opt)
	}
	l.summing = summing{out: tapped{out, &l.tap}, sums: newSums()}
	return l
}

// Level is the least level that is written now, and until when; zero: until it is changed.
func (l *Log) Level() (slog.Level, time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.level.Level(), l.until
}

// SetLevel changes the level, for a while unless it is 0. Then the one that the log began
// with is in force again.
func (l *Log) SetLevel(level slog.Level, while time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.back != nil {
		l.back.Stop()
	}
	l.level.Set(level)
	l.back, l.until = nil, time.Time{}
	if while > 0 {
		until := time.Now().Add(while)
		l.until = until
		l.back = time.AfterFunc(while, func() { l.restore(until) })
	}
}

// restore ends a change that was made until then, if no other one has followed.
func (l *Log) restore(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until.Equal(until) {
		l.level.Set(l.normal)
		l.back, l.until = nil, time.Time{}
	}
}

// Close writes what is counted and not told yet. Later lines are written as they come.
func (l *Log) Close() {
	l.mu.Lock()
	if l.back != nil {
		l.back.Stop()
	}
	l.mu.Unlock()
	l.sums.close()
}
