package main

import (
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/obs"
	"github.com/sluice-iot/sluice/internal/termsafe"
)

// progress tells on stderr what a command is doing, once that has taken a while: a terminal gets one line that
// redraws itself, anything else plain lines. All methods may be called from any goroutine.
type progress struct {
	w       io.Writer
	columns func() int // nil unless w is a terminal
	began   time.Time
	end     func()

	mu          sync.Mutex
	what, note  string
	done, total int64
	from        int64     // the first done that was not 0
	since       time.Time // and when that was
	said        time.Time // of the last plain line
	news        bool      // a step has begun since
	shown       bool      // the line is on the terminal
}

const (
	liveAfter  = 500 * time.Millisecond // what ends sooner shows nothing
	plainAfter = 2 * time.Second        // the same for plain lines, and the least between two
)

// startProgress begins with a first step, "moving replicas" for example. A quiet one says nothing.
func startProgress(quiet bool, what string) *progress {
	p := &progress{w: os.Stderr, began: time.Now(), what: what, news: true, end: func() {}}
	if quiet {
		return p
	}
	if columns(os.Stderr) > 0 {
		p.columns = func() int { return columns(os.Stderr) }
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(barEvery)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case now := <-tick.C:
				p.draw(now)
			}
		}
	})
	p.end = sync.OnceFunc(func() {
		close(stop)
		wg.Wait()
	})
	return p
}

// columns is the width of a terminal that can redraw a line, and 0 for anything else.
func columns(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	switch {
	case err != nil || os.Getenv("TERM") == "dumb":
		return 0
	case size.Col == 0: // nobody has said
		return 80
	}
	return int(size.Col)
}

// working is progress around something that cannot tell how far it is.
func working[T any](quiet bool, what string, do func() (T, error)) (T, error) {
	defer startProgress(quiet, what).stop()
	return do()
}

// step begins the next part of the work.
func (p *progress) step(what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if what != p.what {
		p.what, p.note, p.done, p.total, p.since, p.news = what, "", 0, 0, time.Time{}, true
	}
}

// set says how far the step is; a total of 0 is not known.
func (p *progress) set(done, total int64, note string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() && done > 0 { // what came before may have been a wait
		p.since, p.from = time.Now(), done
	}
	p.done, p.total, p.note = done, total, note
}

// printf writes whole lines to stdout.
func (p *progress) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	fmt.Fprintf(stdout, format, args...)
}

// Write writes whole lines to stderr.
func (p *progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	return termsafe.NewWriter(p.w).Write(b)
}

// stop takes the line away. It may be called again.
func (p *progress) stop() {
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
}

func (p *progress) clear() {
	if p.shown {
		fmt.Fprint(p.w, "\r\033[K")
		p.shown = false
	}
}

func (p *progress) draw(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch took, pause := now.Sub(p.began), now.Sub(p.said); {
	case p.columns != nil && took >= liveAfter:
		fmt.Fprint(p.w, redraw(p.text(now), p.columns()))
		p.shown = true
	case p.columns == nil && took >= plainAfter && (pause >= plainEvery || p.news && pause >= plainAfter):
		fmt.Fprintln(p.w, termsafe.Escape(p.text(now)))
		p.said, p.news = now, false
	}
}

// redraw replaces the line of a terminal. It cuts the text: a line that wraps cannot be replaced.
func redraw(text string, columns int) string {
	text = termsafe.Escape(text)
	if line := []rune(text); columns > 0 && len(line) >= columns {
		text = string(line[:columns-1])
	}
	return "\r\033[K" + text
}

func (p *progress) text(now time.Time) string {
	text := fmt.Sprintf("[%v] %s", now.Sub(p.began).Truncate(time.Second), p.what)
	var parts []string
	if p.total > 0 {
		share := min(1, float64(p.done)/float64(p.total))
		bar := ""
		if full := int(share * barWidth / 2); p.columns != nil {
			bar = "[" + strings.Repeat("#", full) + strings.Repeat("-", barWidth/2-full) + "] "
		}
		parts = append(parts, fmt.Sprintf("%s%d %%", bar, int(100*share)))
	}
	if !p.since.IsZero() && p.done > p.from && p.done < p.total {
		left := float64(now.Sub(p.since)) * float64(p.total-p.done) / float64(p.done-p.from)
		parts = append(parts, fmt.Sprintf("%v left", time.Duration(left).Round(time.Second)))
	}
	if p.note != "" {
		parts = append(parts, obs.OneLine(p.note))
	}
	if len(parts) == 0 {
		return text
	}
	return text + ": " + strings.Join(parts, ", ")
}

// bytes returns a writer that only counts, towards a total that may be 0.
func (p *progress) bytes(total int64) io.Writer { return &byteCount{p: p, total: total} }

type byteCount struct {
	p           *progress
	done, total int64
}

func (c *byteCount) Write(b []byte) (int, error) {
	c.done += int64(len(b))
	c.p.set(c.done, c.total, size(c.done))
	return len(b), nil
}

// counted shows how many entries of a list have come, while they are read.
func counted[T any](quiet bool, what string, entries iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		p := startProgress(quiet, what)
		defer p.stop()
		n := 0
		for e, err := range entries {
			if n++; n%100 == 0 {
				p.set(0, 0, count(n)+" so far")
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// intoFile reports whether stdout is a file. Elsewhere a list is its own progress, and a line would disturb it.
func intoFile() bool {
	st, err := os.Stdout.Stat()
	return err == nil && st.Mode().IsRegular()
}
