package audit

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
)

// Somebody who is refused all the time may fill neither the log nor the memory. These bounds are of a node: 40 records a
// minute at most, for as long as it lasts.
const (
	sumEvery     = time.Minute
	kindsMax     = 4096 // that are told apart between two sums
	sumsMax      = 20   // that get records of their own, the most frequent ones
	atOnceMax    = 100  // first refusals that are recorded at once,
	atOnceAgain  = 3 * time.Second
	othersAction = "other-refusals"
)

type refusals struct {
	mu     sync.Mutex
	kinds  map[refusalKind]*tally
	others int // refusals of kinds that had no place
	rate   *rate.Limiter
}

// refusalKind is what makes refusals alike.
type refusalKind struct{ action, from, who, target string }

type tally struct {
	act   Act
	cause string
	since time.Time
	count int // not recorded yet
	idle  bool
}

func (r *refusals) init() {
	r.kinds = map[refusalKind]*tally{}
	r.rate = rate.NewLimiter(rate.Every(atOnceAgain), atOnceMax)
}

// Refuse notes that somebody was refused. It costs well under a microsecond, except for the first time.
func (l *Log) Refuse(a Act, cause string) {
	if l == nil {
		return
	}
	a.Log, a.Target, a.Who.Name = chain.Refusals, cut(a.Target), cut(a.Who.Name)
	r := &l.refusals
	kind := refusalKind{a.Action, a.From, a.Who.Name, a.Target}
	r.mu.Lock()
	t := r.kinds[kind]
	if t != nil {
		if t.idle {
			t.since, t.idle = time.Now(), false
		}
		t.count++
		r.mu.Unlock()
		return
	}
	if len(r.kinds) == kindsMax {
		r.others++
		r.mu.Unlock()
		return
	}
	now := time.Now()
	a.Target, a.Who.Name, a.Details = strings.Clone(a.Target), strings.Clone(a.Who.Name), maps.Clone(a.Details) // they may pin a packet
	for name, text := range a.Details {
		a.Details[name] = strings.Clone(cut(text))
	}
	t = &tally{act: a, cause: cause, since: now, count: 1}
	r.kinds[refusalKind{a.Action, a.From, a.Who.Name, a.Target}] = t
	atOnce := r.rate.AllowN(now, 1)
	if atOnce {
		t.count, t.idle = 0, true
	}
	r.mu.Unlock()
	if atOnce {
		l.refused(t.act, t.cause, now, 1)
	}
}

// refused records refusals of one kind since a time.
func (l *Log) refused(a Act, cause string, since time.Time, count int) {
	r := a.record(l.node, since)
	r.Outcome, r.Cause = Refused, cut(cause)
	if count > 1 {
		r.Count = count
	}
	if _, _, err := l.spool.add(a.Log, r.body(), true, true); err != nil {
		l.refusals.mu.Lock()
		defer l.refusals.mu.Unlock()
		l.refusals.others += count
		return
	}
	l.tell()
}

// sumUp records how many refusals there were since the last time.
func (l *Log) sumUp(now time.Time) {
	r := &l.refusals
	r.mu.Lock()
	var sums []tally
	for kind, t := range r.kinds {
		if t.count == 0 {
			delete(r.kinds, kind) // quiet since the last sum: the next one is news
			continue
		}
		sums = append(sums, *t)
		t.count, t.idle = 0, true
	}
	others := r.others
	r.others = 0
	r.mu.Unlock()
	slices.SortFunc(sums, func(a, b tally) int { return cmp.Or(b.count-a.count, a.since.Compare(b.since)) })
	for i, t := range sums {
		if i < sumsMax {
			l.refused(t.act, t.cause, t.since, t.count)
		} else {
			others += t.count
		}
	}
	if others > 0 {
		l.refused(Act{Log: chain.Refusals, Action: othersAction}, "too many rejections to record individually", now.Add(-sumEvery), others)
	}
}
