package devices

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/broker"
)

// refusal is why somebody does not get in, for operators. The client is told what is in told.
type refusal struct {
	cause, told, remedy string
	kind                error // broker.ErrBadCredentials unless it is another one
}

func refuse(cause, told, remedy string) *refusal {
	return &refusal{cause, told, remedy, broker.ErrBadCredentials}
}

// as makes it a refusal of another kind.
func (r *refusal) as(kind error) *refusal {
	r.kind = kind
	return r
}

// Error implements error.
func (r *refusal) Error() string { return r.cause }

// Unwrap is what the broker looks at.
func (r *refusal) Unwrap() error {
	if r.told != "" {
		return broker.TellError(r.told)
	}
	return r.kind
}

// Refusal is a login that was refused, with what would help.
type Refusal struct {
	Client  string `json:"client_id"`
	Address string `json:"address,omitempty"`
	Cause   string `json:"cause"`
	Remedy  string `json:"remedy,omitempty"`
	Count   uint64 `json:"count"`
	Last    int64  `json:"last"` // microseconds since 1970
}

// What a node remembers. An address that has more loses its own first.
const (
	refusalsMax       = 1000
	refusalsOfAddress = 100
	clientShownMax    = 128
	sayAtOnce         = 20 // in the log; one a second after those
)

// refusals are the last ones of a node.
type refusals struct {
	logger *slog.Logger
	say    *rate.Limiter

	mu     sync.Mutex
	latest list.List // of *Refusal, the latest first
	by     map[refusalKey]*list.Element
	of     map[string]int // by address
}

type refusalKey struct{ client, address, cause string }

func newRefusals(logger *slog.Logger) *refusals {
	return &refusals{logger: logger, say: rate.NewLimiter(1, sayAtOnce), by: map[refusalKey]*list.Element{}, of: map[string]int{}}
}

func (x *refusals) add(client string, remote net.Addr, r *refusal) {
	client = strings.Clone(client[:min(len(client), clientShownMax)]) // the packet's string pins the packet
	address := ""
	if a := addressOf(remote); a.IsValid() {
		address = a.String()
	}
	key := refusalKey{client, address, r.cause}
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.by[key]
	if e != nil {
		x.latest.MoveToFront(e)
	} else {
		if x.of[address] >= refusalsOfAddress {
			x.forget(func(old *Refusal) bool { return old.Address == address })
		} else if x.latest.Len() >= refusalsMax {
			x.forget(func(*Refusal) bool { return true })
		}
		e = x.latest.PushFront(&Refusal{Client: client, Address: address, Cause: r.cause, Remedy: r.remedy})
		x.by[key] = e
		x.of[address]++
		if x.say.Allow() {
			x.logger.Warn("login refused", "client", client, "remote", address, "cause", r.cause, "remedy", r.remedy)
		}
	}
	found := e.Value.(*Refusal)
	found.Count++
	found.Last = time.Now().UnixMicro()
}

// forget takes the oldest out that is one of some.
func (x *refusals) forget(some func(*Refusal) bool) {
	for e := x.latest.Back(); e != nil; e = e.Prev() {
		if old := e.Value.(*Refusal); some(old) {
			x.latest.Remove(e)
			delete(x.by, refusalKey{old.Client, old.Address, old.Cause})
			if x.of[old.Address]--; x.of[old.Address] == 0 {
				delete(x.of, old.Address)
			}
			return
		}
	}
}

// Refusals are the last logins that this node has refused, and then the connections that did not get that far, each with
// the latest first: of a client ID or an address, or of all for "".
func (l *Login) Refusals(client string) []Refusal {
	return l.unfinished.appendOf(l.refusals.appendOf(nil, client), client)
}

func (x *refusals) appendOf(out []Refusal, client string) []Refusal {
	if x == nil {
		return out
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for e := x.latest.Front(); e != nil; e = e.Next() {
		if r := e.Value.(*Refusal); client == "" || r.Client == client || r.Address == client {
			out = append(out, *r)
		}
	}
	return out
}

// Blocked notes a client that an operator keeps out.
func (l *Login) Blocked(client string, remote net.Addr, cause, remedy string) {
	l.refusals.add(client, remote, refuse(cause, "", remedy))
}

// Unfinished notes a connection that the node has closed before the client said who it is.
func (l *Login) Unfinished(remote net.Addr, cause, remedy string) {
	l.unfinished.add("", remote, refuse(cause, "", remedy))
}

// Refuse keeps a client out for a reason that operators see, with what helps. told is what the client may know, and the error
// is for the broker.
func (l *Login) Refuse(ctx context.Context, c *broker.Credentials, cause, told, remedy string) error {
	return l.refuse(ctx, c, refuse(cause, told, remedy))
}

// refuse notes a refusal, and lets who guesses wait for it.
func (l *Login) refuse(ctx context.Context, c *broker.Credentials, r *refusal) error {
	l.refusals.add(c.Client, c.Remote, r)
	if errors.Is(r, broker.ErrBadCredentials) {
		l.slow.Wait(ctx, addressOf(c.Remote))
	}
	return r
}

// Unproven is told by the broker that a client has the id of a device which it is not.
func (l *Login) Unproven(client, identity string, remote net.Addr) {
	l.refusals.add(client, remote, refuse(fmt.Sprintf("the client id belongs to a registered device, but the credentials belong to %s", cmp.Or(identity, "nobody")), "",
		"connect with another client id, or register these credentials for "+client))
}

func addressOf(remote net.Addr) netip.Addr {
	if remote == nil {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddrPort(remote.String())
	return a.Addr().Unmap()
}
