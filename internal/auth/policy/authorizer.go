package policy

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device/attributes"
)

// Shards know the attributes of devices.
type Shards interface {
	// Fleet tells the operators' attributes of devices that have another revision than the known one. What could not be asked
	// is missing in the answer, and the error says why. Unknown devices have revision 0 and no attributes.
	Fleet(ctx context.Context, known map[string]uint64) (map[string]attributes.Fleet, error)
}

const (
	refreshEvery = 2 * time.Second // how old attributes may be
	setWait      = 2 * time.Second // for the attributes that new documents need; settings wait behind it
)

// Authorizer decides what the clients of a node may do.
type Authorizer struct {
	logger *slog.Logger
	shards Shards
	set    atomic.Pointer[Set]

	// Refused is told of every packet that is refused, unless it is nil. It does not block.
	Refused func(c *auth.Client, action auth.Action, name string)

	refusals refusals

	using   sync.Mutex // over what the set is made of
	texts   map[string]string
	without Without

	mu      sync.Mutex
	clients map[*Rights]struct{} // that are connected and devices
	looking int                  // how many of them have policies of their own that look at attributes
}

// New returns an authorizer without documents, which allows everything.
func New(logger *slog.Logger, shards Shards) *Authorizer {
	a := &Authorizer{logger: logger, shards: shards, clients: map[*Rights]struct{}{}}
	a.set.Store(&Set{})
	return a
}

// Use puts documents in force, for open connections too. Those that cannot be read are the error.
func (a *Authorizer) Use(texts map[string]string) error {
	a.using.Lock()
	defer a.using.Unlock()
	a.texts = texts
	return a.compile()
}

// UseWithout says what holds while no document is enforced.
func (a *Authorizer) UseWithout(w Without) {
	a.using.Lock()
	defer a.using.Unlock()
	if a.without != w {
		a.without = w
		_ = a.compile() // Use has told what is wrong with the documents
	}
}

func (a *Authorizer) compile() error {
	next, err := a.without.compile(a.texts)
	if next.fleet && !a.set.Load().fleet {
		ctx, cancel := context.WithTimeout(context.Background(), setWait)
		defer cancel()
		a.refresh(ctx, true) // nobody is refused something because his attributes are on their way
	}
	a.set.Store(next)
	return err
}

// Enforced reports whether something is refused.
func (a *Authorizer) Enforced() bool { return a.set.Load().strict }

// Explain judges by the documents in force.
func (a *Authorizer) Explain(who *Subject, action auth.Action, name string) rbac.Explanation {
	return a.set.Load().Explain(who, action, name)
}

// Rights are those of one client. Allow may be called from any goroutine, and does not block.
type Rights struct {
	authorizer *Authorizer
	client     auth.Client
	known      atomic.Pointer[attributes.Fleet]
	view       atomic.Pointer[view]
	sampled    atomic.Int64 // when a refused delivery was last noted, unix seconds
	alone      *Set         // of auth.Client.Policies; nil: there are none
	held       []noted      // while the client is tentative: what it claims to be may be somebody else
}

// noted is something that was refused, or would be.
type noted struct {
	action auth.Action
	name   string
	by     *rule
	now    bool // it was not refused
}

// view is what a set has for a client.
type view struct {
	set    *Set // of the cluster
	strict bool
	known  *attributes.Fleet
	grants []grant
	cache  []atomic.Pointer[decision] // by hash
}

// Open returns the rights of a client that connects. If they depend on attributes, it waits for those until ctx ends.
func (a *Authorizer) Open(ctx context.Context, c auth.Client) (*Rights, error) {
	c.Address = c.Address.Unmap()
	r := &Rights{authorizer: a, client: c}
	if c.Policies != nil {
		var err error
		if r.alone, err = compileAlone(c.Policies); err != nil {
			return nil, err
		}
	}
	if c.Device == "" {
		r.known.Store(&attributes.Fleet{})
		return r, nil
	}
	a.mu.Lock()
	a.clients[r] = struct{}{} // before the set is read: Use looks the other way round
	if r.looks() {
		a.looking++
	}
	a.mu.Unlock()
	if a.set.Load().fleet || r.looks() {
		found, err := a.shards.Fleet(ctx, map[string]uint64{c.Device: unheard})
		if f, ok := found[c.Device]; ok {
			r.known.Store(&f)
		} else if a.set.Load().needsFleet || r.looks() {
			r.Close()
			return nil, fmt.Errorf("read attributes of device %s to determine its permissions: %w", c.Device, err)
		}
	}
	return r, nil
}

// unheard is no revision.
const unheard = ^uint64(0)

// looks reports whether the policies of the client's own look at attributes.
func (r *Rights) looks() bool { return r.alone != nil && r.alone.fleet }

// Close says that the client has gone.
func (r *Rights) Close() {
	a := r.authorizer
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, is := a.clients[r]; is && r.looks() {
		a.looking--
	}
	delete(a.clients, r)
}

// Run keeps the attributes of connected devices up to date, as long as rights depend on them.
func (a *Authorizer) Run(ctx context.Context) {
	ticker := tick.New(refreshEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
			asking, cancel := context.WithTimeout(ctx, refreshEvery)
			a.refresh(asking, a.set.Load().fleet)
			cancel()
		}
	}
}

// refresh asks for the attributes of all clients, or of those whose own policies look at them.
func (a *Authorizer) refresh(ctx context.Context, all bool) {
	a.mu.Lock()
	clients := map[*Rights]struct{}{}
	if all {
		clients = maps.Clone(a.clients)
	} else if a.looking > 0 {
		maps.Copy(clients, a.clients)
		maps.DeleteFunc(clients, func(r *Rights, _ struct{}) bool { return !r.looks() })
	}
	a.mu.Unlock()
	if len(clients) == 0 {
		return
	}
	known := make(map[string]uint64, len(clients))
	for r := range clients {
		revision := unheard
		if f := r.known.Load(); f != nil {
			revision = f.Revision
		}
		if old, twice := known[r.client.Device]; twice && old != revision {
			revision = unheard
		}
		known[r.client.Device] = revision
	}
	found, err := a.shards.Fleet(ctx, known)
	if err != nil {
		a.logger.Debug("attributes of some connected devices are not up to date", "err", err)
	}
	for r := range clients {
		if f, ok := found[r.client.Device]; ok {
			if old := r.known.Load(); old != nil && maps.Equal(old.Attributes, f.Attributes) {
				f.Attributes = old.Attributes
			}
			r.known.Store(&f)
		}
	}
}

// Allow decides, and remembers what it refuses or would refuse.
func (r *Rights) Allow(action auth.Action, name string) bool {
	set := r.authorizer.set.Load()
	if r.unbound(set) {
		return true
	}
	v := r.viewOf(set)
	if action == auth.Connect && r.client.Assigned {
		name = r.client.Identity // an id that the broker has chosen is as good as the client's own
	}
	d := v.judge(action, name)
	now, then := allows(d.now) || !v.strict, allows(d.then)
	if now && then {
		return true
	}
	if action == auth.Receive { // there may be thousands a second
		if last, at := r.sampled.Load(), time.Now().Unix(); last == at || !r.sampled.CompareAndSwap(last, at) {
			return now
		}
	}
	by := d.then
	if !now {
		by = d.now
	}
	if n := (noted{action, name, by, now}); !r.client.Tentative {
		r.note(&n)
	} else if len(r.held) < ofClientMax {
		r.held = append(r.held, n)
	}
	return now
}

func (r *Rights) viewOf(set *Set) *view {
	v := r.view.Load()
	if known := r.known.Load(); v == nil || v.set != set || v.known != known {
		v = set.beside(r.alone).view(&r.client, known)
		v.set = set
		r.view.Store(v)
	}
	return v
}

// Denies reports whether a deny rule applies, for a client that needs no allow rule. It notes refusals as Allow does.
func (r *Rights) Denies(action auth.Action, name string) bool {
	set := r.authorizer.set.Load()
	if len(set.rules) == 0 || !set.rules[0].deny {
		return false
	}
	d := r.viewOf(set).judge(action, name)
	if d.then == nil || !d.then.deny {
		return false
	}
	if d.now == nil || !d.now.deny { // a dry run
		if !r.client.Tentative {
			r.note(&noted{action, name, d.then, true})
		}
		return false
	}
	return !r.Allow(action, name)
}

// Confirm says that the client is who it claims to be. Until then, one goroutine alone has the Rights, and nothing that is
// refused is noted.
func (r *Rights) Confirm() {
	r.client.Tentative = false
	for i := range r.held {
		r.note(&r.held[i])
	}
	r.held = nil
}

func (r *Rights) note(n *noted) {
	r.authorizer.refusals.add(&r.client, n.action, n.name, n.by, n.now)
	if told := r.authorizer.Refused; told != nil && !n.now {
		told(&r.client, n.action, n.name)
	}
}

// Writes reports whether the client may publish telemetry of a device.
func (r *Rights) Writes(device string) bool {
	return r.unbound(r.authorizer.set.Load()) || r.Allow(auth.Publish, "devices/"+device+"/telemetry")
}

// unbound reports whether there is no rule, so that everything is allowed.
func (r *Rights) unbound(set *Set) bool { return len(set.rules) == 0 && !set.strict && r.alone == nil }
