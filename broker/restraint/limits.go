package restraint

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/broker/usage"
)

const (
	// burst is how far a sender may be ahead of its rate.
	burst = time.Second
	// costMax bounds the wait that one publish causes.
	costMax = 24 * time.Hour

	// The accounts for group limits take about 10 MB at most.
	memberShards     = 64
	accountsPerShard = 1024
	evictionTries    = 8

	// membershipAge is the time after which the groups of a sender that exceeds a rate are looked up again.
	membershipAge = 5 * time.Second
	lookupsMax    = 4096
	lookupTimeout = 2 * time.Second
)

// Groups returns the groups of devices. A device that is missing in the result could not be looked up.
type Groups func(ctx context.Context, devices []string) map[string][]string

// Enforcer applies the limits and blocks on one node. Its methods are safe for concurrent use, and only Run blocks.
type Enforcer struct {
	started time.Time
	limits  atomic.Pointer[limitSet] // nil without limits
	blocks  atomic.Pointer[blockSet]
	lookups chan *account

	seed    maphash.Seed
	members [memberShards]struct {
		mu       sync.Mutex
		accounts map[memberKey]*account
	}
}

type limitSet struct {
	byName                   map[string]*account
	clients, logins, devices map[string][]*account
	groups                   []*Limit
}

type memberKey struct {
	limit  *Limit
	device string
}

// account has the use of one limit by one sender. Times count from Enforcer.started.
type account struct {
	limit  *Limit
	device string // set for a group limit

	mu        sync.Mutex
	paidUntil time.Duration
	enforced  bool          // false unless the device is known to be in the group
	nextCheck time.Duration // of the membership
}

// New returns an Enforcer without limits and blocks.
func New() *Enforcer {
	return &Enforcer{started: time.Now(), lookups: make(chan *account, lookupsMax), seed: maphash.MakeSeed()}
}

// UseLimits puts the valid documents in force. Unchanged limits keep their accounts. One goroutine may call it at a time.
func (e *Enforcer) UseLimits(texts map[string]string) error {
	specs, err := Decode[Limit](texts)
	old := cmp.Or(e.limits.Load(), &limitSet{})
	set := &limitSet{
		byName:  map[string]*account{},
		clients: map[string][]*account{},
		logins:  map[string][]*account{},
		devices: map[string][]*account{},
	}
	for name, spec := range specs {
		a := old.byName[name]
		if a == nil || *a.limit != spec {
			a = &account{limit: &spec, enforced: true}
		}
		set.byName[name] = a
		switch {
		case spec.Client != "":
			set.clients[spec.Client] = append(set.clients[spec.Client], a)
		case spec.Login != "":
			set.logins[spec.Login] = append(set.logins[spec.Login], a)
		case spec.Device != "":
			set.devices[spec.Device] = append(set.devices[spec.Device], a)
		default:
			set.groups = append(set.groups, a.limit)
		}
	}
	if len(specs) == 0 {
		set = nil
	}
	e.limits.Store(set)
	return err
}

// HasLimits reports whether Admit has anything to do. e may be nil.
func (e *Enforcer) HasLimits() bool { return e != nil && e.limits.Load() != nil }

// Charge is what an admitted publish has been charged.
type Charge struct {
	enforcer *Enforcer
	estimate usage.Amount
	enforced []*account
	watched  []*account // of groups that the sender is not known to be in
}

// Admit charges an estimate, or returns the time to wait before asking again. Both are zero if no limit applies.
func (e *Enforcer) Admit(from *usage.Sender, estimate usage.Amount) (*Charge, time.Duration) {
	set := e.limits.Load()
	if set == nil {
		return nil, 0
	}
	now := time.Since(e.started)
	device := cmp.Or(from.Device, from.Gateway, from.Login, from.Client)
	accounts := slices.Concat(set.clients[from.Client], set.logins[from.Login], set.devices[device])
	for _, l := range set.groups {
		accounts = append(accounts, e.memberAccount(l, device, now))
	}
	if len(accounts) == 0 {
		return nil, 0
	}
	charge := &Charge{enforcer: e, estimate: estimate}
	var wait time.Duration
	for _, a := range accounts {
		if debt, enforced := e.debt(a, now); enforced {
			wait = max(wait, debt)
			charge.enforced = append(charge.enforced, a)
		} else {
			charge.watched = append(charge.watched, a)
		}
	}
	if wait > 0 {
		return nil, wait
	}
	for _, a := range charge.enforced {
		a.mu.Lock()
		a.paidUntil = max(a.paidUntil, now) + a.limit.cost(estimate)
		a.mu.Unlock()
	}
	return charge, 0
}

// debt returns how far an account is beyond its burst, and has its membership checked if that matters.
func (e *Enforcer) debt(a *account, now time.Duration) (debt time.Duration, enforced bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	debt = a.paidUntil - now - burst
	if debt > 0 && a.limit.Group != "" && now >= a.nextCheck {
		select {
		case e.lookups <- a:
			a.nextCheck = now + membershipAge
		default: // the next publish tries again
		}
	}
	return debt, a.enforced
}

// Enforced reports whether a limit applies to the publish. c may be nil.
func (c *Charge) Enforced() bool { return c != nil && len(c.enforced) > 0 }

// Settle replaces the estimate. c may be nil.
func (c *Charge) Settle(actual usage.Amount) {
	if c == nil {
		return
	}
	for _, a := range c.enforced {
		a.mu.Lock()
		a.paidUntil += a.limit.cost(actual) - a.limit.cost(c.estimate)
		a.mu.Unlock()
	}
	now := time.Since(c.enforcer.started)
	for _, a := range c.watched {
		a.mu.Lock()
		a.paidUntil = max(a.paidUntil, now) + a.limit.cost(actual)
		if !a.enforced { // a device that joins the group brings no debts
			a.paidUntil = min(a.paidUntil, now+burst+membershipAge)
		}
		a.mu.Unlock()
	}
}

// cost is the time that an amount takes at the strictest of the rates.
func (l *Limit) cost(a usage.Amount) time.Duration {
	seconds := max(per(a.Messages, l.Messages), per(a.Readings, l.Readings), per(a.Bytes, l.Bytes))
	return time.Duration(min(seconds, costMax.Seconds()) * float64(time.Second))
}

func per(amount int64, rate float64) float64 {
	if rate == 0 {
		return 0
	}
	return float64(amount) / rate
}

// memberAccount makes room by forgetting an account without debts, if it finds one.
func (e *Enforcer) memberAccount(l *Limit, device string, now time.Duration) *account {
	s := &e.members[maphash.String(e.seed, device)%memberShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.accounts[memberKey{l, device}]; a != nil {
		return a
	}
	if s.accounts == nil {
		s.accounts = map[memberKey]*account{}
	}
	if len(s.accounts) >= accountsPerShard {
		tries := 0
		for key, a := range s.accounts {
			tries++
			if tries == evictionTries || a.settled(now) {
				delete(s.accounts, key)
				break
			}
		}
	}
	a := &account{limit: l, device: strings.Clone(device)} // the ID may be part of a packet
	s.accounts[memberKey{l, a.device}] = a
	return a
}

func (a *account) settled(now time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.paidUntil <= now
}

// Run looks up the groups of senders that exceed the rate of a group, until ctx ends.
func (e *Enforcer) Run(ctx context.Context, groups Groups) {
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-e.lookups:
			batch := []*account{first}
			for range len(e.lookups) {
				batch = append(batch, <-e.lookups)
			}
			lookUp(ctx, groups, batch)
		}
	}
}

func lookUp(ctx context.Context, groups Groups, batch []*account) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	devices := make([]string, len(batch))
	for i, a := range batch {
		devices[i] = a.device
	}
	found := groups(ctx, devices)
	for _, a := range batch {
		if names, ok := found[a.device]; ok {
			a.mu.Lock()
			a.enforced = slices.Contains(names, a.limit.Group)
			a.mu.Unlock()
		}
	}
}
