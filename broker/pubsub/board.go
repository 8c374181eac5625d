package pubsub

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// board is what this node announces: per source (the node itself, every shard it
// leads) the filters somebody subscribed to, in the order of their last change,
// so that a peer which knows version v needs what stands behind v and no more.
type board struct {
	now   func() time.Time
	valid func(source string) bool            // may still be spoken for: a shard that is led here
	sight func(time.Time) []telemetry.ShardID // whose leaders this node hears

	trailer func([]byte) []byte // ends every answer; may be nil

	mu      sync.Mutex
	sources map[string]*source
	parked  map[string]*pull // pulls that wait for a change, by peer
	granted map[string]time.Time
	epochs  map[string]uint64          // of the processes that asked last
	held    map[string]map[string]mark // what each peer holds, by source
	changed map[string]chan struct{}   // by peer; closed when it has said what it holds

	trailerVersion uint64
	trailerTold    map[string]uint64 // the version in the last answer to each peer
	trailerKnown   uint64            // the highest version after which some peer has asked again
}

// mark is a version of a source. Generations belong to its owner (the epoch of a
// node, the term of a shard's leader, shifted by eraBits); versions count changes
// within one. The low bits of a generation are its era: tombstones of an earlier
// era are forgotten, so that who knows only that one must begin anew.
type mark struct{ gen, ver uint64 }

const eraBits = 20

// covers reports whether who holds m knows everything up to w. The order of the
// filters, and their versions, are the same in every era.
func (m mark) covers(w mark) bool {
	mine, its := m.gen>>eraBits, w.gen>>eraBits
	return mine > its || mine == its && m.ver >= w.ver
}

type source struct {
	mark
	began   time.Time
	entries map[string]*entry
	log     *btree.BTreeG[*entry]      // ascending versions
	dead    int                        // entries of weight 0
	givenUp map[string]session.GivenUp // of a shard: the processes that it took to be gone, by node
}

type entry struct {
	filter string
	weight uint64 // 0: nobody any more; of a shared filter: how many are there to take a message
	ver    uint64
}

// logDegree gives B-tree nodes of up to 63 entries.
const logDegree = 32

func newLog() *btree.BTreeG[*entry] {
	return btree.NewG(logDegree, func(a, b *entry) bool { return a.ver < b.ver })
}

// since iterates over the entries that changed after a version, oldest first.
func (s *source) since(ver uint64) iter.Seq[*entry] {
	return func(yield func(*entry) bool) { s.log.AscendGreaterOrEqual(&entry{ver: ver + 1}, yield) }
}

// pull is a peer's request for news.
type pull struct {
	peer  string
	epoch uint64
	known map[string]mark
	reply func([]byte)
	until time.Time
}

func newBoard(now func() time.Time, valid func(string) bool) *board {
	return &board{now: now, valid: valid, sight: func(time.Time) []telemetry.ShardID { return nil }, sources: map[string]*source{}, parked: map[string]*pull{}, granted: map[string]time.Time{}, epochs: map[string]uint64{},
		held: map[string]map[string]mark{}, changed: map[string]chan struct{}{}, trailerTold: map[string]uint64{}}
}

// open begins a source anew, with the filters it has from the start: a peer that
// heard of it without them would believe that there are none. It returns the
// version that says so.
func (b *board) open(id string, gen uint64, filters []change) mark {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &source{mark: mark{gen: gen << eraBits, ver: 1}, began: b.now(), entries: map[string]*entry{}, log: newLog()}
	for _, c := range filters {
		s.set(c.filter, c.weight)
	}
	b.sources[id] = s
	b.wakeLocked()
	return s.mark
}

// close ends a source that this node announces no more.
func (b *board) close(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.sources, id)
}

// set gives a filter its weight and returns the version of the source that says
// so; false when the source is not open in this generation.
func (b *board) set(id string, gen uint64, changes []change) (mark, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sources[id]
	if s == nil || s.gen>>eraBits != gen {
		return mark{}, false
	}
	before := s.ver
	for _, c := range changes {
		s.set(c.filter, c.weight)
	}
	if s.ver != before {
		b.wakeLocked()
	}
	return s.mark, true
}

// giveUp notes which processes a shard has taken to be gone; those that are not are told
// so with every answer.
func (b *board) giveUp(id string, gen uint64, list []session.GivenUp) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sources[id]
	if s == nil || s.gen>>eraBits != gen {
		return
	}
	if s.givenUp == nil {
		s.givenUp = map[string]session.GivenUp{}
	}
	for _, g := range list {
		s.givenUp[g.Node] = g
	}
}

// change is a filter's new weight.
type change struct {
	filter string
	weight uint64
}

func (s *source) set(filter string, weight uint64) {
	e := s.entries[filter]
	switch {
	case e == nil && weight == 0, e != nil && e.weight == weight:
		return
	case e == nil:
		e = &entry{filter: filter}
		s.entries[filter] = e
	default:
		if e.weight == 0 {
			s.dead--
		}
		s.log.Delete(e)
	}
	if weight == 0 {
		s.dead++
	}
	s.ver++
	e.weight, e.ver = weight, s.ver
	s.log.ReplaceOrInsert(e)
	if s.dead > tombstonesMin+len(s.entries)/2 {
		s.prune()
	}
}

// prune forgets the tombstones; who has not seen them begins anew.
func (s *source) prune() {
	kept := newLog()
	for e := range s.since(0) {
		if e.weight == 0 {
			delete(s.entries, e.filter)
		} else {
			kept.ReplaceOrInsert(e)
		}
	}
	s.log = kept
	s.dead = 0
	s.gen++
}

// take handles a peer's pull: it is answered at once when there is news, otherwise
// at the next change or when its time is over.
func (b *board) take(p *pull) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held[p.peer], b.epochs[p.peer] = p.known, p.epoch
	b.notifyLocked(p.peer)
	b.trailerKnown = max(b.trailerKnown, b.trailerTold[p.peer])
	if old := b.parked[p.peer]; old != nil {
		delete(b.parked, p.peer)
		b.answerLocked(old)
	}
	if b.newsLocked(p) {
		b.answerLocked(p)
		return
	}
	b.parked[p.peer] = p
}

func (b *board) newsLocked(p *pull) bool {
	for id, s := range b.sources {
		if p.known[id] != s.mark && b.valid(id) {
			return true
		}
	}
	return b.trailerTold[p.peer] != b.trailerVersion
}

// wake answers the present or next pull of each peer at once, because the trailer has changed.
func (b *board) wake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.trailerVersion++
	b.wakeLocked()
}

// trailerHasSpread reports whether some peer has received the present trailer.
func (b *board) trailerHasSpread() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.trailerKnown == b.trailerVersion
}

func (b *board) wakeLocked() {
	for peer, p := range b.parked {
		delete(b.parked, peer)
		b.answerLocked(p)
	}
}

// expire answers the pulls whose time is over: an answer without news renews the
// peer's lease. It returns how long the others can wait.
func (b *board) expire(now time.Time) (next time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next = pullHold
	for peer, p := range b.parked {
		if !now.Before(p.until) {
			delete(b.parked, peer)
			b.answerLocked(p)
		} else {
			next = min(next, p.until.Sub(now))
		}
	}
	return next
}

func (b *board) answerLocked(p *pull) {
	b.granted[p.peer] = b.now()
	b.trailerTold[p.peer] = b.trailerVersion
	p.reply(b.newsFor(p))
}

// newsFor encodes every source with what stands behind the known version, as far
// as it fits into one answer. Sources without news are in it too: being named is
// what renews a lease. One that is no longer ours to speak for is not, even if we
// have not been told yet.
func (b *board) newsFor(p *pull) []byte {
	var ids []string
	for id := range b.sources {
		if b.valid(id) {
			ids = append(ids, id)
		}
	}
	out := wire.AppendUint([]byte{pullVersion}, uint64(len(ids)))
	room := newsBytesMax
	for _, id := range ids {
		s := b.sources[id]
		from, reset := p.known[id], false
		if from.gen != s.gen || from.ver > s.ver {
			from, reset = mark{s.gen, 0}, true
		}
		var list []byte
		n, upTo := 0, s.ver
		for e := range s.since(from.ver) {
			if reset && e.weight == 0 {
				continue
			}
			if room < len(e.filter)+16 {
				upTo = e.ver - 1
				break
			}
			list = wire.AppendUint(wire.AppendString(list, e.filter), e.weight)
			room -= len(e.filter) + 16
			n++
		}
		out = wire.AppendUint(wire.AppendString(out, id), s.gen)
		out = wire.AppendBool(out, reset)
		out = wire.AppendUint(wire.AppendUint(out, upTo), s.ver)
		out = append(wire.AppendUint(out, uint64(n)), list...)
		if g := s.givenUp[p.peer]; g.Epoch >= p.epoch {
			out = wire.AppendUint(out, g.Number)
		} else {
			out = wire.AppendUint(out, 0)
		}
	}
	out = appendReached(out, b.sight(b.now()))
	if b.trailer != nil {
		out = b.trailer(out)
	}
	return out
}

// gone forgets the lease of a peer whose process is known to have ended.
func (b *board) gone(peer string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.granted[peer]; known {
		b.granted[peer] = time.Time{}
	}
	b.notifyLocked(peer)
}

// heard is when a peer was last given a lease or waited for one, and which of its
// processes; zero when that one has ended.
func (b *board) heard(peer string) (at time.Time, epoch uint64, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at, known = b.granted[peer]; b.parked[peer] != nil && !at.IsZero() {
		at = b.now()
	}
	return at, b.epochs[peer], known
}

// at is where a source stands.
func (b *board) at(id string) mark {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.sources[id]; s != nil {
		return s.mark
	}
	return mark{}
}

// versionOf returns the version of an open source that includes the filters of subs, as far as it announces them.
func (b *board) versionOf(id string, subs []session.Subscription) (m mark) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sources[id]
	for i := range subs {
		if e := s.entries[subs[i].Filter]; e != nil {
			m = mark{s.gen, max(m.ver, e.ver)}
		}
	}
	return m
}

// notifyLocked wakes the subscriptions that wait for a peer.
func (b *board) notifyLocked(peer string) {
	if changed := b.changed[peer]; changed != nil {
		close(changed)
		delete(b.changed, peer)
	}
}

// wait returns when every peer holds version w of a source or may not use what it
// holds any more, because its lease has run out.
func (b *board) wait(ctx context.Context, id string, w mark, peers []string) error {
	for {
		b.mu.Lock()
		peer, left := b.missingLocked(id, w, peers)
		if left > 0 && b.changed[peer] == nil {
			b.changed[peer] = make(chan struct{})
		}
		changed := b.changed[peer]
		b.mu.Unlock()
		if left <= 0 {
			return nil
		}
		timer := time.NewTimer(left)
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
		timer.Stop()
	}
}

// missingLocked returns the peer whose lease lets it route by an older version for
// longest, and that time; 0 when no peer can.
func (b *board) missingLocked(id string, w mark, peers []string) (last string, left time.Duration) {
	now := b.now()
	s := b.sources[id]
	for _, peer := range peers {
		if b.held[peer][id].covers(w) {
			continue
		}
		at, known := b.granted[peer]
		if !known && s != nil {
			at = s.began // an earlier owner of the source may have given it a lease
		} else if s != nil && s.began.After(at) && !at.IsZero() {
			at = s.began
		}
		if d := at.Add(leaseMax + leaseMargin).Sub(now); d > left {
			last = peer
			left = d
		}
	}
	return last, left
}
