package wal

import (
	"cmp"
	"context"
	"slices"
)

// Purge removes the bytes of all deleted entries from the files, those of other groups too. It rewrites every live entry and
// replaces every file, so callers should be sparing. Appends continue meanwhile. It blocks until the removal is durable; if
// ctx ends first, the work continues.
func (g *Group) Purge(ctx context.Context) error {
	done := make(chan error, 1)
	select {
	case g.log.janitor.purges <- done:
	case <-g.log.stop:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// purge replaces the head and the prepared segments too, because a reused file keeps old records after its new ones.
func (j *janitor) purge() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	cleanFrom := j.l.prep.endReuse()
	for j.l.headSequence() < cleanFrom {
		if err := j.l.prep.await(1 + reserveSegments); err != nil { // here, so that the writer need not wait
			return err
		}
		if err := j.l.do(newRequest(opRotate, nil)); err != nil {
			return err
		}
		j.recycle()
	}
	for {
		if err := j.floors(); err != nil {
			return err
		}
		j.recycle()
		old := slices.DeleteFunc(j.sealed(), func(s *segment) bool { return s.seq >= cleanFrom })
		if len(old) == 0 {
			return j.l.prep.awaitDiscarded()
		}
		if j.l.Full() {
			return ErrFull
		}
		// The oldest goes first, because the entries of newer segments may be deleted meanwhile.
		if err := j.rewrite(slices.MinFunc(old, func(a, b *segment) int { return cmp.Compare(a.seq, b.seq) })); err != nil {
			return err
		}
	}
}

// headSequence returns the sequence of the oldest segment that is not sealed. During a rotation, that is the previous head.
func (l *Log) headSequence() uint64 {
	l.smu.RLock()
	defer l.smu.RUnlock()
	var head uint64
	for _, s := range l.segs {
		if !s.sealed.Load() && (head == 0 || s.seq < head) {
			head = s.seq
		}
	}
	return head
}

// endReuse excludes all existing files from reuse, and returns the first sequence that will have another file.
func (p *preparer) endReuse() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cleanFrom = p.next + 1 // the next one may be in preparation
	p.kick()
	return p.cleanFrom
}

// unusable reports whether a recycled segment must be deleted. The caller holds p.mu.
func (p *preparer) unusable(s *segment) bool { return s.rotten.Load() || s.seq < p.cleanFrom }

func (p *preparer) discarded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discarding = false
	p.changed.Broadcast()
}

// awaitDiscarded waits until the files of all unusable segments are deleted.
func (p *preparer) awaitDiscarded() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.discarding || slices.ContainsFunc(p.reuse, p.unusable) {
		if p.stopped {
			return cmp.Or(p.l.Err(), ErrClosed)
		}
		p.changed.Wait()
	}
	return nil
}
