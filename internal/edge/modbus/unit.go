package modbus

import (
	"cmp"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// registersMax is the protocol's limit for one request. The limit for coils is the same number of bytes.
const registersMax = 125

// unit is a validated Device with its requests and schedule.
type unit struct {
	device, subject      string
	id                   uint8
	interval             time.Duration
	gapMax, registersMax int
	writeMultiple        bool
	points               []*point

	requests []request
	due      time.Time
	backoff  time.Duration // 0 unless a request of the last poll got no valid response
	overruns int           // consecutive polls that ended after the next was due
}

// request is a run of points in one table, sorted by address, that are read together.
type request []*point

func (r request) span() (address, count int) {
	for _, p := range r {
		count = max(count, p.address+p.size-r[0].address)
	}
	return r[0].address, count
}

// plan merges neighbouring points. A value is never divided, because it could change between two requests.
func (u *unit) plan() {
	slices.SortStableFunc(u.points, func(a, b *point) int {
		return cmp.Or(cmp.Compare(a.table, b.table), a.address-b.address)
	})
	u.requests = nil
	for rest := u.points; len(rest) > 0; {
		n := 1
		for n < len(rest) && u.fits(rest[:n], rest[n]) {
			n++
		}
		n = cut(rest, n)
		u.requests, rest = append(u.requests, rest[:n]), rest[n:]
	}
}

func (u *unit) fits(r request, p *point) bool {
	limit := u.registersMax
	if p.table.hasBits() {
		limit *= 16
	}
	address, count := r.span()
	near := p.address-(address+count) <= u.gapMax || r.reaches(p)
	return p.table == r[0].table && near && p.ignoredFor+r[0].ignoredFor == 0 && p.address+p.size-address <= max(limit, count)
}

// split replaces a request with its halves.
func (u *unit) split(i int) {
	r := u.requests[i]
	u.requests = slices.Replace(u.requests, i, i+1, r[:len(r)/2], r[len(r)/2:])
}

// postpone moves a request to the end. Some devices ignore a request for an illegal address, which must not hide the
// requests after it.
func (u *unit) postpone(i int) {
	r := u.requests[i]
	u.requests = append(slices.Delete(u.requests, i, i+1), r)
}

// ignoredMax is the longest pause between attempts to read an ignored address, each of which costs a timeout.
const ignoredMax = 10 * time.Minute

// noteTimeout postpones a request. After a second timeout, it halves it, or suspends a single point if the unit is alive.
func (u *unit) noteTimeout(i int, alive bool) (suspended bool) {
	r := u.requests[i]
	p, repeated := r[0], r[0].timedOut
	for _, each := range r {
		each.timedOut = true
	}
	u.postpone(i)
	if len(r) > 1 {
		if repeated {
			u.split(len(u.requests) - 1)
		}
		return false
	}
	if p.rejected = true; repeated && alive {
		p.ignoredFor = retry.Next(p.ignoredFor, backoffMax, ignoredMax)
		p.ignoredUntil = time.Now().Add(p.ignoredFor)
	}
	return repeated && alive
}

// schedule sets the time of the next poll after one that ended at now. Missed polls are skipped.
func (u *unit) schedule(now time.Time) {
	u.due = u.due.Add(u.interval)
	if earliest := now.Add(u.backoff); u.due.Before(earliest) {
		u.due = earliest
		if u.backoff == 0 {
			u.overruns++
			return
		}
	}
	u.overruns = 0
}

// dueUnits returns the responsive units that are due, and then at most one unresponsive unit. However many units are
// dead, the others wait for one timeout.
func dueUnits(units []*unit, now time.Time) (due []*unit) {
	var probe *unit
	for _, u := range units {
		switch {
		case u.due.After(now):
		case u.backoff == 0:
			due = append(due, u)
		case probe == nil || u.due.Before(probe.due):
			probe = u
		}
	}
	if probe != nil {
		due = append(due, probe)
	}
	return due
}
