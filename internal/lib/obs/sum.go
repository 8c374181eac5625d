package obs

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// sumAfter is how long the first sum waits: as long as 64 shards need to notice that
	// their database is gone. Each later pause is sumGrowth times as long, up to sumPauseMax.
	sumAfter    = time.Second
	sumGrowth   = 4
	sumPauseMax = 15 * time.Minute
	// atOnceMax is how many shards, clients and so on get a line of their own, at once, before
	// those that follow are summed up.
	atOnceMax = 8
	// overAfter without such a line means that it is over: longer than what is tried again
	// pauses, with few exceptions. Less than overMin repeats need no last word.
	overAfter = time.Minute
	overMin   = 5
	// sumsMax bounds the different lines that are remembered. The one that was silent for
	// the longest is forgotten first.
	sumsMax = 1000
	// variantsMax is how many lines that differ in their error alone are kept apart: with a
	// number that grows in its text, trouble would never repeat itself.
	variantsMax = 16
)

// passing are attributes that differ from one repeat to the next and say nothing new.
var passing = []string{"dur", "pause", "in"}

// subjects are attributes that trouble of one kind is told of together.
var subjects = []string{"shard", "client", "device", "addr", "id"}

// connectionPorts are those in the errors of package net: "read tcp 10.0.0.1:4711->10.0.0.2:5432".
// One of them was chosen by the system.
var connectionPorts = regexp.MustCompile(`:\d+->(\S+):\d+`)

// times are those in the text of errors: "certificate has expired: current time 2026-01-02T15:04:05Z is after ...".
var times = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[0-9.]*(Z|[+-]\d\d:?\d\d)?`)

// summing is a slog.Handler that sums up what is repeated.
type summing struct {
	out   slog.Handler // knows the groups that are open, not the attributes
	group string       // tells records of different groups apart
	attrs []slog.Attr  // of this logger
	sums  *sums
}

// Enabled implements slog.Handler.
func (h summing) Enabled(ctx context.Context, level slog.Level) bool {
	return h.out.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler. The attributes stay here, because a sum changes them.
func (h summing) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

// WithGroup implements slog.Handler.
func (h summing) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	k := newSameness(slog.LevelInfo, "")
	for _, a := range h.attrs {
		k.add(a)
	}
	h.out, h.group, h.attrs = h.out.WithAttrs(h.attrs).WithGroup(name), h.group+k.String()+name+".", nil
	return h
}

// Handle implements slog.Handler.
func (h summing) Handle(ctx context.Context, r slog.Record) error {
	attrs := slices.Clone(h.attrs)
	r.Attrs(func(a slog.Attr) bool {
		attrs = appendOnce(attrs, a)
		return true
	})
	full := record(r.Time, r.Level, r.Message, attrs)
	if r.Level >= slog.LevelInfo && h.sums.counts(h.out, h.group, full, attrs) {
		return nil
	}
	return h.out.Handle(ctx, full)
}

// appendOnce adds an attribute so that no key is there twice: of two, a reader of JSON keeps one, or refuses the line.
func appendOnce(attrs []slog.Attr, a slog.Attr) []slog.Attr {
	i := slices.IndexFunc(attrs, func(b slog.Attr) bool { return b.Key == a.Key })
	switch {
	case i >= 0 && attrs[i].Value.String() == a.Value.String():
		return attrs
	case i >= 0 || a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == slog.MessageKey:
		return appendOnce(attrs, slog.Attr{Key: "other_" + a.Key, Value: a.Value})
	}
	return append(attrs, a)
}

func record(at time.Time, level slog.Level, msg string, attrs []slog.Attr) slog.Record {
	r := slog.NewRecord(at, level, msg, 0)
	r.AddAttrs(attrs...)
	return r
}

// sameness builds the text that is equal for lines that are alike.
type sameness struct {
	strings.Builder
	kind    strings.Builder // the same without the error
	trouble bool
	subject []string // as the text of an error may repeat it
	about   [][2]string
}

func newSameness(level slog.Level, msg string) *sameness {
	k := &sameness{trouble: level >= slog.LevelWarn}
	k.write("", level.String()+"\x00"+msg)
	return k
}

func (k *sameness) write(key, text string) {
	k.WriteString("\x00" + key + "=" + text)
	if key != "err" {
		k.kind.WriteString("\x00" + key + "=" + text)
	}
}

func (k *sameness) add(a slog.Attr) {
	if slices.Contains(passing, a.Key) {
		return
	}
	v := a.Value.Resolve().String()
	if k.trouble && slices.Contains(subjects, a.Key) {
		k.subject = append(k.subject, a.Key+" "+v)
		if host, _, err := net.SplitHostPort(v); err == nil && a.Key == "addr" {
			k.subject = append(k.subject, v)
			v = host
		}
		k.about = append(k.about, [2]string{a.Key, v})
		v = ""
	}
	for _, s := range k.subject {
		v = strings.ReplaceAll(v, s, "")
	}
	if strings.Contains(v, "->") {
		v = connectionPorts.ReplaceAllString(v, "->$1")
	}
	if k.trouble && strings.Count(v, ":") > 1 {
		v = times.ReplaceAllString(v, "")
	}
	k.write(a.Key, v)
}

// sum is a line and those like it.
type sum struct {
	number   int    // they are told in the order of their first lines
	kind     string // see sameness
	out      slog.Handler
	at       time.Time // of the latest
	level    slog.Level
	msg      string
	attrs    []slog.Attr // of the latest
	since    time.Time   // of the first
	waiting  int         // repeats that are not told yet
	told     int
	atOnce   int // lines of their own
	pause    time.Duration
	due      time.Time // of the next line, if anything waits
	about    map[string]*named
	everyone map[string]*named // since the first
}

// sums are those of one process.
type sums struct {
	mu     sync.Mutex // leaf but for out
	all    map[string]*sum
	kinds  map[string]int // sums of each
	begun  int
	timer  *time.Timer
	next   time.Time // when timer fires; zero: it does not
	closed bool
}

func newSums() *sums { return &sums{all: map[string]*sum{}, kinds: map[string]int{}} }

// counts reports whether the line is told later.
func (s *sums) counts(out slog.Handler, group string, r slog.Record, attrs []slog.Attr) bool {
	k := newSameness(r.Level, r.Message)
	k.write("group", group)
	for _, a := range attrs {
		k.add(a)
	}
	key, kind, now := k.String(), k.kind.String(), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	e, again := s.all[key]
	if other := kind + "\x00any err"; !again && k.trouble && (s.kinds[kind] >= variantsMax || s.all[other] != nil) {
		key = other
		e, again = s.all[key]
	}
	if !again {
		s.makeRoom()
		s.kinds[kind]++
		s.begun++
		e = &sum{number: s.begun, kind: kind, since: now, pause: sumAfter, due: now.Add(sumAfter), about: map[string]*named{}, everyone: map[string]*named{}}
		s.all[key] = e
	}
	e.out, e.at, e.level, e.msg, e.attrs = out, now, r.Level, r.Message, attrs
	news := false // somebody else has the trouble, too
	for _, a := range k.about {
		news = note(e.everyone, a) || news
	}
	if news && e.atOnce < atOnceMax {
		e.atOnce++
		again = false
	}
	if again {
		e.waiting++
		for _, a := range k.about {
			note(e.about, a)
		}
		if news {
			e.due = earlier(e.due, now.Add(sumAfter))
		}
	}
	s.wakeAt(e.next())
	return again
}

// next is when something is to be done about e.
func (e *sum) next() time.Time {
	over := e.at.Add(overAfter)
	if e.waiting > 0 {
		return earlier(over, e.due)
	}
	return over
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// makeRoom forgets the line that was silent for the longest; s.mu is held.
func (s *sums) makeRoom() {
	if len(s.all) < sumsMax {
		return
	}
	var oldest string
	for key, e := range s.all {
		if oldest == "" || e.at.Before(s.all[oldest].at) {
			oldest = key
		}
	}
	s.all[oldest].tell(time.Now())
	s.forget(oldest)
}

// forget ends a sum; s.mu is held.
func (s *sums) forget(key string) {
	kind := s.all[key].kind
	if s.kinds[kind]--; s.kinds[kind] == 0 {
		delete(s.kinds, kind)
	}
	delete(s.all, key)
}

// wakeAt makes sure that look runs then; s.mu is held.
func (s *sums) wakeAt(at time.Time) {
	if !s.next.IsZero() && !at.Before(s.next) {
		return
	}
	s.next = at
	if s.timer == nil {
		s.timer = time.AfterFunc(time.Until(at), s.look)
	} else {
		s.timer.Reset(time.Until(at))
	}
}

func (s *sums) inOrder() []string {
	return slices.SortedFunc(maps.Keys(s.all), func(a, b string) int { return cmp.Compare(s.all[a].number, s.all[b].number) })
}

// look tells what is due.
func (s *sums) look() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	now := time.Now()
	s.next = time.Time{}
	for _, key := range s.inOrder() {
		e := s.all[key]
		if now.Sub(e.at) >= overAfter {
			e.end(now)
			s.forget(key)
			continue
		}
		if e.waiting > 0 && !now.Before(e.due) {
			e.tell(now)
		}
		s.wakeAt(e.next())
	}
}

// tell writes one line for all that wait.
func (e *sum) tell(now time.Time) {
	if e.waiting == 0 {
		return
	}
	attrs, at := e.attrs, e.at
	if e.waiting > 1 {
		attrs, at = append(summed(attrs, e.about), slog.Int("repeats", e.waiting)), now
	}
	// A handler that cannot write has nowhere to say so.
	_ = e.out.Handle(context.Background(), record(at, e.level, e.msg, attrs))
	e.told += e.waiting
	e.waiting = 0
	e.pause = min(sumGrowth*e.pause, sumPauseMax)
	e.due = now.Add(e.pause)
	clear(e.about)
}

// end writes the last word about a line that is not repeated any more.
func (e *sum) end(now time.Time) {
	if e.told+e.waiting < overMin {
		e.tell(now)
		return
	}
	if !e.out.Enabled(context.Background(), slog.LevelInfo) {
		return
	}
	attrs := append([]slog.Attr{slog.String("text", e.msg)}, summed(e.attrs, e.everyone)...)
	attrs = append(attrs, slog.Int("repeats", e.told+e.waiting), slog.Time("since", e.since), slog.Time("last", e.at))
	_ = e.out.Handle(context.Background(), record(now, slog.LevelInfo, "no longer repeating", attrs))
}

// close tells everything that waits.
func (s *sums) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
	}
	now := time.Now()
	for _, key := range s.inOrder() {
		s.all[key].tell(now)
	}
	s.closed, s.all = true, nil
}
