package modbus

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"time"
)

const (
	// distrustPeriod exceeds the time for which a converter or a mobile network holds a frame back.
	distrustPeriod = 5 * time.Minute
	// latencyMargin allows for the scheduling of a converter whose device responds at once.
	latencyMargin = 10 * time.Millisecond
	// readsMax ends the doubt about sensors whose values really are alike.
	readsMax = 4
)

var errUnmatched = errors.New("responses do not match the requests; check timeout, and that the line has no other master")

// peer has the evidence by which the responses of one unit ID are matched to their requests.
type peer struct {
	latest        map[header]map[query][]byte // the latest accepted response to each query
	preceding     query                       // the latest with an accepted response
	latency       time.Duration               // a decaying maximum
	distrustUntil time.Time
}

func (l *line) peer(unit uint8) *peer {
	if l.peers[unit] == nil {
		l.peers[unit] = &peer{latest: map[header]map[query][]byte{}}
	}
	return l.peers[unit]
}

// distrust notes that a response may arrive at any time.
func (p *peer) distrust() { p.distrustUntil = time.Now().Add(distrustPeriod) }

func (p *peer) distrusted() bool { return time.Now().Before(p.distrustUntil) }

func (p *peer) observeLatency(d time.Duration) { p.latency = max(d, p.latency-p.latency/32) }

// lookalikes returns the latest responses to q and to the queries whose responses have the same header.
func (p *peer) lookalikes(q query) map[query][]byte {
	group := p.latest[q.header()]
	if group == nil {
		group = map[query][]byte{}
		p.latest[q.header()] = group
	}
	if _, ok := group[q]; !ok {
		group[q] = nil
	}
	return group
}

// isCopy reports whether a response equals the latest one to another query.
func (p *peer) isCopy(q query, body []byte) bool {
	for other, latest := range p.lookalikes(q) {
		if other != q && bytes.Equal(latest, body) {
			return true
		}
	}
	return false
}

// resemblesAnother reports whether a response is a copy, or closer to the values of another query than to those of q.
// On a sound line, only the preceding query can have a second response with newer values, if its request was repeated.
func (p *peer) resemblesAnother(q query, body []byte) bool {
	group := p.lookalikes(q)
	own, distrusted := group[q], p.distrusted()
	for other, latest := range group {
		candidate := latest != nil && (distrusted || other == p.preceding)
		if candidate && (own == nil || q.distance(body, latest) < q.distance(body, own)) {
			return true
		}
	}
	return p.isCopy(q, body)
}

// distance sums the differences between the registers of two responses.
func (q query) distance(a, b []byte) (sum int) {
	a, b = q.data(a), q.data(b)
	for i := 0; i < len(a); i += 2 {
		x, y := binary.BigEndian.Uint16(a[i:]), binary.BigEndian.Uint16(b[i:])
		sum += int(max(x, y) - min(x, y))
	}
	return sum
}

// read returns two bytes per address. A changed response that may belong to another query is requested again: even if
// the responses lag by one request, the second has the right registers.
func (l *line) read(ctx context.Context, q query) ([]byte, error) {
	p := l.peer(q.unit)
	group := p.lookalikes(q)
	body, err := l.request(ctx, q)
	if err != nil {
		return nil, err
	}
	for reads := 1; len(group) > 1 && !bytes.Equal(body, group[q]) && l.doubts(q, body, reads); reads++ {
		earlier := body
		if body, err = l.request(ctx, q); err != nil {
			return nil, err
		}
		if !bytes.Equal(earlier, body) && (p.isCopy(q, earlier) || p.isCopy(q, body)) {
			return nil, errUnmatched
		}
	}
	group[q], p.preceding = body, q
	return q.data(body), nil
}

// doubts reports whether a changed response needs another read. On a faulty line, responses can lag by several requests.
func (l *line) doubts(q query, body []byte, reads int) bool {
	p := l.peer(q.unit)
	if !p.distrusted() {
		return reads == 1 && l.isRTU() && p.resemblesAnother(q, body)
	}
	return reads == 1 || reads < readsMax && p.resemblesAnother(q, body)
}

// inStep reports whether each request of a poll had at most one response. surplus is line.surplus before the poll. If the
// responses lag, the last one is still due, so inStep waits for it.
func (l *line) inStep(u *unit, surplus int) bool {
	p, ambiguous := l.peer(u.id), false
	for _, r := range u.requests {
		ambiguous = ambiguous || len(p.lookalikes(newQuery(u.id, r))) > 1
	}
	if !ambiguous || !l.isRTU() {
		return true
	}
	if l.port != nil {
		_ = l.listen(u.id, min(p.latency*3/2+latencyMargin, l.timeout)) // the next request reconnects
	}
	return l.surplus == surplus
}

// resynchronize lets the outstanding responses arrive, and discards them.
func (l *line) resynchronize(ctx context.Context, unit uint8) {
	l.peer(unit).distrust()
	l.close()
	l.pause(l.timeout)
	_ = l.prepare(ctx, unit) // the next request reports a lasting failure
}
