package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of the questions for retained messages.
const (
	retainedAsks  = 32 // shards that one subscription asks at the same time
	retainedPages = 64 // pages in one question
)

// Retained reads on where c is, and moves it. The first time it asks all shards that may
// have something for a little, and that is all for most subscriptions; then one after
// the other, so that no more than a page is in memory. What it found is valid with an error,
// too: c comes to the shards that did not answer again.
func (r *Router) Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error) {
	if n := r.dir.Shards(); !c.Begun || c.Shards != 0 && c.Shards != n { // among other shards it begins again
		c.Begun, c.Shards, c.Rest = true, n, nil
		if home := session.HomeOf(c.Filter); home == "" {
			return r.beginRetained(ctx, c, n)
		} else {
			c.Rest = []session.Place{{Shard: telemetry.ShardOf(home, n)}}
		}
	}
	if len(c.Rest) == 0 {
		return nil, nil
	}
	at := c.Rest[0]
	f, err := r.retainedOf(ctx, at.Shard, session.Page{Filter: c.Filter, After: at.After, Bytes: c.Bytes, Always: true})
	c.Rest = c.Rest[1:]
	switch {
	case err != nil:
		c.Rest = append(c.Rest, at) // the others need not wait for it
	case f.More:
		c.Rest = slices.Insert(c.Rest, 0, behind(at, f))
	}
	return f.Messages, err
}

// behind is where the next page begins.
func behind(at session.Place, f session.Found) session.Place {
	if n := len(f.Messages); n > 0 {
		at.After = f.Messages[n-1].Topic
	}
	return at
}

func (r *Router) beginRetained(ctx context.Context, c *session.Cursor, n uint32) ([]*session.Message, error) {
	type part struct {
		session.Found
		id  telemetry.ShardID
		err error
	}
	shards, err := look(ctx, &r.fence, func() ([]telemetry.ShardID, error) { return r.locate(ctx, c.Filter, n) })
	if err != nil || len(shards) == 0 {
		c.Begun = err == nil
		return nil, err
	}
	parts := make(chan part, len(shards))
	slots := make(chan struct{}, retainedAsks)
	for _, id := range shards {
		go func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			f, err := r.retainedOf(ctx, id, session.Page{Filter: c.Filter, Bytes: max(c.Bytes/len(shards), 1)})
			parts <- part{f, id, err}
		}()
	}
	var out []*session.Message
	var errs []error
	for range shards {
		p := <-parts
		out, errs = append(out, p.Messages...), append(errs, p.err)
		if p.More || p.err != nil {
			c.Rest = append(c.Rest, behind(session.Place{Shard: p.id}, p.Found))
		}
	}
	return out, errors.Join(errs...)
}

// retainedOf asks the leader of one shard, together with the other subscriptions that
// ask it at this moment.
func (r *Router) retainedOf(ctx context.Context, id telemetry.ShardID, page session.Page) (session.Found, error) {
	r.mu.Lock()
	q := r.retained[id]
	if q == nil {
		q = &retainedQueue{}
		r.retained[id] = q
	}
	r.mu.Unlock()
	f, err := q.ask(ctx, page, func(ctx context.Context, pages []session.Page) ([]session.Found, error) {
		b, err := r.ask(ctx, id, 0, append([]byte{rpc.Query, byte(session.Kind)}, session.Retained(clock.Micros(time.Now()), pages)...))
		if err != nil {
			return nil, err
		}
		return session.ReadRetained(b)
	})
	return f, err
}

// retainedQueue has the subscriptions of this node that ask one shard for retained messages. One
// of them asks for all that wait, and those that come in the meantime are the next question. The
// replica must prove that it leads, and a thousand clients that
// subscribe at once should not need a thousand proofs.
type retainedQueue struct {
	mu      sync.Mutex
	asking  bool // somebody asks, or has been told to
	waiting []*retainedQuestion
}

// retainedQuestion is the question of one subscription. Its goroutine waits for turn: true means
// that it has to ask for all, false that it has its answer.
type retainedQuestion struct {
	page  session.Page
	turn  chan bool
	found session.Found
	err   error
}

// ask asks for a page; do asks for several and may answer only the first of them.
func (q *retainedQueue) ask(ctx context.Context, page session.Page, do func(context.Context, []session.Page) ([]session.Found, error)) (session.Found, error) {
	me := &retainedQuestion{page: page, turn: make(chan bool, 1)}
	q.mu.Lock()
	q.waiting = append(q.waiting, me)
	if !q.asking {
		q.passLocked()
	}
	q.mu.Unlock()
	select {
	case mine := <-me.turn:
		if !mine {
			return me.found, me.err
		}
	case <-ctx.Done():
		q.leave(me)
		return session.Found{}, ctx.Err()
	}
	q.mu.Lock()
	batch := slices.Clone(q.waiting[:min(len(q.waiting), retainedPages)]) // with me at its head
	q.waiting = slices.Delete(q.waiting, 0, len(batch))
	q.mu.Unlock()
	pages := make([]session.Page, len(batch))
	for i, other := range batch {
		pages[i] = other.page
	}
	answers, err := do(ctx, pages)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err == nil && len(answers) == 0 {
		err = errors.New("empty response to retained message query")
	}
	rest := q.settle(batch, answers, err, ctx.Err() != nil)
	q.waiting = append(rest, q.waiting...)
	q.passLocked()
	return me.found, me.err
}

// settle tells those of a batch who have an answer, and returns the others. When only
// the one that asked has given up, the others have none yet.
func (q *retainedQueue) settle(batch []*retainedQuestion, answers []session.Found, err error, gaveUp bool) (rest []*retainedQuestion) {
	for i, one := range batch {
		switch {
		case i < len(answers):
			one.found = answers[i]
		case err == nil, gaveUp && i > 0:
			rest = append(rest, one)
			continue
		default:
			one.err = err
		}
		if i > 0 {
			one.turn <- false
		}
	}
	return rest
}

// passLocked lets the first who waits ask next.
func (q *retainedQueue) passLocked() {
	if q.asking = len(q.waiting) > 0; q.asking {
		q.waiting[0].turn <- true
	}
}

// leave takes away a question that nobody waits for any more.
func (q *retainedQueue) leave(me *retainedQuestion) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.waiting, me)
	if at < 0 {
		return // it is being asked
	}
	q.waiting = slices.Delete(q.waiting, at, at+1)
	select {
	case <-me.turn: // it was to ask
		q.passLocked()
	default:
	}
}
