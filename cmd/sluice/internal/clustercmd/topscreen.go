package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/termsafe"
)

// The alternate screen, without a cursor, and without wrapping, which a wide character could cause.
const (
	screenEnter = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	screenLeave = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// staleAfter is how long an answer may be overdue until the screen says so.
const staleAfter = 4 * time.Second

type looked struct {
	live *v1.Live
	err  error
}

// watchLive has the terminal until the user quits, and leaves it as it was.
func watchLive(ctx context.Context, source *liveSource, first *v1.Live, interval time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGWINCH, syscall.SIGCONT)
	defer signal.Stop(signals)
	var s screen
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	looks, keys, clock := source.looks(ctx, interval), readKeys(ctx), time.NewTicker(time.Second)
	defer clock.Stop()
	view, latest, answered := topView{live: first}, looked{live: first}, time.Now()
	for {
		if err := s.draw(&view); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-clock.C:
		case <-signals:
			s.shown = ""
		case l := <-looks:
			if latest.err = l.err; l.err == nil {
				latest.live, answered = l.live, time.Now()
			}
		case key, ok := <-keys:
			if !ok || key == "q" || key == "\x03" || key == "\x04" {
				return nil
			}
			if key == "\x1a" {
				if err := s.suspend(signals); err != nil {
					return err
				}
			}
			view.press(key)
		}
		if !view.paused {
			view.live, view.trouble = latest.live, staleness(time.Since(answered), interval, latest.err)
		}
	}
}

// staleness says that figures are old, "" if they are not.
func staleness(age, interval time.Duration, err error) string {
	text := fmt.Sprintf("NO RESPONSE for %v, showing stale data; retrying.", age.Round(time.Second))
	switch {
	case err != nil:
		return text + " " + output.Printable(obs.OneLine(err.Error()))
	case age > interval+staleAfter:
		return text
	}
	return ""
}

// looks asks until ctx ends.
func (s *liveSource) looks(ctx context.Context, interval time.Duration) <-chan looked {
	out := make(chan looked)
	go func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			live, err := s.look(ctx)
			select {
			case <-ctx.Done():
			case out <- looked{live, err}:
			}
		}
	}()
	return out
}

// readKeys ends when the terminal is gone. Its goroutine ends with the process, because nothing interrupts its read.
func readKeys(ctx context.Context) <-chan string {
	out := make(chan string)
	go func() {
		defer close(out)
		var b [256]byte
		for {
			n, err := os.Stdin.Read(b[:])
			if err != nil {
				return
			}
			for _, key := range splitKeys(string(b[:n])) {
				select {
				case <-ctx.Done():
					return
				case out <- key:
				}
			}
		}
	}()
	return out
}

// splitKeys keeps the escape sequence of a key in one piece.
func splitKeys(typed string) (keys []string) {
	for typed != "" {
		n := 1
		if strings.HasPrefix(typed, "\x1b[") || strings.HasPrefix(typed, "\x1bO") {
			n = 3 + strings.IndexFunc(typed[2:], func(r rune) bool { return r >= '@' })
		}
		keys, typed = append(keys, strings.Replace(typed[:n], "\x1bO", "\x1b[", 1)), typed[n:]
	}
	return keys
}

func (v *topView) press(key string) {
	const page = 20
	switch key {
	case "n", "s", "d", "c", "i", "a":
		v.only, v.from = key[0], 0
	case "o", "\x1b":
		v.only = 0
	case " ":
		v.paused = !v.paused
	case "j", "\x1b[B":
		v.from++
	case "k", "\x1b[A":
		v.from--
	case "\x1b[6~":
		v.from += page
	case "\x1b[5~":
		v.from -= page
	}
}

// screen is the terminal of stdin and stdout.
type screen struct {
	before *term.State
	shown  string
}

func (s *screen) enter() (err error) {
	if s.before, err = term.MakeRaw(int(os.Stdin.Fd())); err != nil {
		return fmt.Errorf("set up the terminal (%w): use --count for plain text", err)
	}
	s.shown = ""
	fmt.Print(screenEnter)
	return nil
}

func (s *screen) leave() {
	if s.before != nil {
		fmt.Print(screenLeave)
		_ = term.Restore(int(os.Stdin.Fd()), s.before) // the terminal is gone if this fails
	}
}

// suspend does what Ctrl-Z does outside of raw mode.
func (s *screen) suspend(signals <-chan os.Signal) error {
	s.leave()
	if syscall.Kill(0, syscall.SIGTSTP) == nil {
		select {
		case <-signals:
		case <-time.After(time.Second): // without job control nothing is stopped
		}
	}
	return s.enter()
}

// draw writes over the last frame in one piece, so that nothing flickers.
func (s *screen) draw(v *topView) error {
	width, height, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil {
		return fmt.Errorf("get terminal size: %w", err)
	}
	width, height = cmp.Or(width, 80), cmp.Or(height, 24) // a serial line does not say
	var b strings.Builder
	for i, line := range v.frame(width, height) {
		if line.style == styleAlarm && os.Getenv("NO_COLOR") != "" {
			line.style = styleBold
		}
		fmt.Fprintf(&b, "\x1b[%dH\x1b[2K\x1b[%sm%s\x1b[m", i+1, line.style, termsafe.Escape(line.text))
	}
	if b.String() == s.shown {
		return nil
	}
	s.shown = b.String()
	if _, err := os.Stdout.WriteString(s.shown); err != nil {
		return fmt.Errorf("write to the terminal: %w", err)
	}
	return nil
}
