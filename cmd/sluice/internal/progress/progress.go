package progress

import (
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/termsafe"
)

// Meter tells on stderr what a command is doing, once that has taken a while: a terminal gets one line that
// redraws itself, anything else plain lines. All methods may be called from any goroutine.
type Meter struct {
	w       io.Writer
	columns func() int // nil unless w is a terminal
	Began   time.Time
	end     func()
	poll    func(*Meter) // if set, called before each drawing

	mu          sync.Mutex
	what, note  string
	done, total int64
	items       int64
	rate        rate      // of items; empty until Count is called
	from        int64     // the first done that was not 0
	since       time.Time // and when that was
	said        time.Time // of the last plain line
	news        bool      // a step has begun since
	shown       bool      // the line is on the terminal
}

const (
	barEvery   = 200 * time.Millisecond
	plainEvery = 10 * time.Second
	barWidth   = 12

	liveAfter  = 500 * time.Millisecond // what ends sooner shows nothing
	plainAfter = 2 * time.Second        // the same for plain lines, and the least between two
)

// Start begins with a first step, "moving replicas" for example. A quiet one says nothing.
func Start(quiet bool, what string) *Meter {
	p := &Meter{w: os.Stderr, Began: time.Now(), what: what, news: true, end: func() {}}
	if quiet {
		return p
	}
	return p.start()
}

// StartLong is Start for work that is expected to take long: its first plain line comes only after
// ten seconds. If poll is not nil, it is called regularly from another goroutine to update the meter.
func StartLong(what string, poll func(*Meter)) *Meter {
	now := time.Now()
	return (&Meter{w: os.Stderr, Began: now, said: now, what: what, poll: poll}).start()
}

func (p *Meter) start() *Meter {
	if Columns(os.Stderr) > 0 {
		p.columns = func() int { return Columns(os.Stderr) }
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
				if p.poll != nil {
					p.poll(p)
				}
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

// Columns is the width of a terminal that can redraw a line, and 0 for anything else.
func Columns(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	switch {
	case err != nil || os.Getenv("TERM") == "dumb":
		return 0
	case size.Col == 0: // nobody has said
		return 80
	}
	return int(size.Col)
}

// Working is progress around something that cannot tell how far it is.
func Working[T any](quiet bool, what string, do func() (T, error)) (T, error) {
	defer Start(quiet, what).Stop()
	return do()
}

// Step begins the next part of the work.
func (p *Meter) Step(what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if what != p.what {
		p.what, p.note, p.done, p.total, p.since, p.news = what, "", 0, 0, time.Time{}, true
		p.rate = rate{}
	}
}

// Set says how far the step is; a total of 0 is not known.
func (p *Meter) Set(done, total int64, note string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() && done > 0 { // what came before may have been a wait
		p.since, p.from = time.Now(), done
	}
	p.done, p.total, p.note = done, total, note
}

// Count sets the number of items processed so far, and makes the meter show their rate.
func (p *Meter) Count(items int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.items = items; len(p.rate.at) == 0 {
		p.rate.add(time.Now(), items)
	}
}

// Bar draws a share between 0 and 1 as width characters in brackets.
func Bar(share float64, width int) string {
	full := int(min(1, max(0, share)) * float64(width))
	return "[" + strings.Repeat("#", full) + strings.Repeat("-", width-full) + "]"
}

// Printf writes whole lines to stdout.
func (p *Meter) Printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	fmt.Fprintf(output.Stdout, format, args...)
}

// Write writes whole lines to stderr.
func (p *Meter) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	return termsafe.NewWriter(p.w).Write(b)
}

// Stop takes the line away. It may be called again.
func (p *Meter) Stop() {
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
}

func (p *Meter) clear() {
	if p.shown {
		fmt.Fprint(p.w, "\r\033[K")
		p.shown = false
	}
}

func (p *Meter) draw(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch took, pause := now.Sub(p.Began), now.Sub(p.said); {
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

func (p *Meter) text(now time.Time) string {
	text := fmt.Sprintf("[%v] %s", now.Sub(p.Began).Truncate(time.Second), p.what)
	var parts []string
	if p.total > 0 {
		share := min(1, float64(p.done)/float64(p.total))
		bar := ""
		if p.columns != nil {
			bar = Bar(share, barWidth) + " "
		}
		parts = append(parts, fmt.Sprintf("%s%d %%", bar, int(100*share)))
	}
	if !p.since.IsZero() && p.done > p.from && p.done < p.total {
		left := float64(now.Sub(p.since)) * float64(p.total-p.done) / float64(p.done-p.from)
		parts = append(parts, fmt.Sprintf("%v left", time.Duration(left).Round(time.Second)))
	}
	if len(p.rate.at) > 0 {
		parts = append(parts, output.Count(int64(p.rate.add(now, p.items)))+"/s")
	}
	if p.note != "" {
		parts = append(parts, obs.OneLine(p.note))
	}
	if len(parts) == 0 {
		return text
	}
	return text + ": " + strings.Join(parts, ", ")
}

// Bytes returns a writer that only counts, towards a total that may be 0.
func (p *Meter) Bytes(total int64) io.Writer { return &byteCount{p: p, total: total} }

type byteCount struct {
	p           *Meter
	done, total int64
}

func (c *byteCount) Write(b []byte) (int, error) {
	c.done += int64(len(b))
	c.p.Set(c.done, c.total, output.Size(c.done))
	return len(b), nil
}

// Counted shows how many entries of a list have come, while they are read.
func Counted[T any](quiet bool, what string, entries iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		p := Start(quiet, what)
		defer p.Stop()
		n := 0
		for e, err := range entries {
			if n++; n%100 == 0 {
				p.Set(0, 0, output.Count(n)+" so far")
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// IntoFile reports whether stdout is a file. Elsewhere a list is its own progress, and a line would disturb it.
func IntoFile() bool {
	st, err := os.Stdout.Stat()
	return err == nil && st.Mode().IsRegular()
}
