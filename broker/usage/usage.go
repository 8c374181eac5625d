package usage

import (
	"cmp"
	"hash/maphash"
	"net"
	"strings"
	"sync"
	"time"
)

// Sender is the origin of a publish or a connection.
type Sender struct {
	Client  string
	Login   string // the identity that the client has proven, or ""
	Device  string // named by the topic, or ""
	Gateway string // named by the topic, or ""
	Remote  net.Addr
}

// Amount is the content of a publish. Each element of an array is a message.
type Amount struct {
	Messages, Readings, Bytes int64
}

// weight estimates the work for an amount, so that a counter survives whichever measure it stands out in.
func (a Amount) weight() int64 { return a.Messages + a.Readings/4 + a.Bytes/256 }

const (
	ways = 8
	sets = 512
	// generation is half of the time that rates cover.
	generation = 5 * time.Second
)

type counter struct {
	key     string
	weight  int64 // 0: the counter is free
	amount  Amount
	login   string
	gateway string
	remote  net.Addr
}

type bank struct {
	tags     [ways]uint32
	counters [ways]counter
}

type set struct {
	mu         sync.Mutex
	generation int64
	banks      *[2]bank // by the parity of the generation; nil until it is needed
}

type table [sets]set

var seed = maphash.MakeSeed()

// advance frees the counters of generations that have ended. mu is held.
func (s *set) advance(now time.Duration) {
	current := int64(now / generation)
	for g := max(s.generation+1, current-1); g <= current; g++ {
		s.banks[g%2] = bank{}
	}
	s.generation = max(s.generation, current)
}

func (t *table) count(now time.Duration, key string, from *Sender, a Amount) {
	hash := maphash.String(seed, key)
	s := &t[hash>>32%sets]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.banks == nil {
		s.banks = new([2]bank)
	}
	s.advance(now)
	b := &s.banks[s.generation%2]
	tag := uint32(hash)
	weight := a.weight()
	for i := range ways {
		if c := &b.counters[i]; b.tags[i] == tag && c.key == key {
			c.weight += weight
			c.amount.Messages += a.Messages
			c.amount.Readings += a.Readings
			c.amount.Bytes += a.Bytes
			return
		}
	}
	least := int(tag % ways) // not always the same among equals, or no newcomer would stay
	for i := range ways {
		if b.counters[i].weight < b.counters[least].weight {
			least = i
		}
	}
	if c := &b.counters[least]; c.weight > weight {
		c.weight -= weight
		return
	}
	b.tags[least] = tag
	// The gateway is part of a topic, which would keep its packet in memory.
	b.counters[least] = counter{key: key, weight: weight, amount: a, login: from.Login, gateway: strings.Clone(from.Gateway), remote: from.Remote}
}

// each visits the counters in use, the older generation first.
func (t *table) each(now time.Duration, visit func(*counter)) {
	for i := range t {
		s := &t[i]
		s.mu.Lock()
		if s.banks != nil {
			s.advance(now)
			for g := s.generation + 1; g <= s.generation+2; g++ {
				for k := range ways {
					if c := &s.banks[g%2].counters[k]; c.weight > 0 {
						visit(c)
					}
				}
			}
		}
		s.mu.Unlock()
	}
}

// Meter counts for one node. The zero value is ready. Times count from any moment before the first call.
type Meter struct {
	publishes, connections, addresses table
}

// Published counts a publish. It keeps from.Client and from.Login, which must not be parts of a packet.
func (m *Meter) Published(now time.Duration, from *Sender, a Amount) {
	m.publishes.count(now, from.Client, from, a)
}

// Connected counts an attempt to connect, whether or not it was accepted.
func (m *Meter) Connected(now time.Duration, from *Sender) {
	m.connections.count(now, from.Client, from, Amount{Messages: 1})
	if address := hostOf(from.Remote); address != "" {
		m.addresses.count(now, address, from, Amount{Messages: 1})
	}
}

func hostOf(remote net.Addr) string {
	switch a := remote.(type) {
	case *net.TCPAddr:
		return a.IP.String()
	case nil:
		return ""
	}
	host, _, _ := net.SplitHostPort(remote.String()) // "" for what is no network
	return host
}

// Report returns the leading n clients of each measure, and the n addresses that connect most, over the last 5 to 10 s.
func (m *Meter) Report(now time.Duration, n int) Report {
	seconds := max(time.Second, min(now, generation+now%generation)).Seconds()
	clients := map[string]*Rate{}
	m.publishes.each(now, func(c *counter) {
		r := rateOf(clients, c)
		r.Messages += float64(c.amount.Messages) / seconds
		r.Readings += float64(c.amount.Readings) / seconds
		r.Bytes += float64(c.amount.Bytes) / seconds
	})
	m.connections.each(now, func(c *counter) { rateOf(clients, c).Connections += float64(c.amount.Messages) / seconds })
	addresses := map[string]*Rate{}
	m.addresses.each(now, func(c *counter) {
		r := rateOf(addresses, c)
		r.Client = ""
		r.Connections += float64(c.amount.Messages) / seconds
	})
	return Report{Clients: Leading(values(clients), n), Addresses: Leading(values(addresses), n)}
}

func rateOf(rates map[string]*Rate, c *counter) *Rate {
	r := rates[c.key]
	if r == nil {
		r = &Rate{Client: c.key}
		rates[c.key] = r
	}
	r.Login = cmp.Or(c.login, r.Login)
	r.Gateway = cmp.Or(c.gateway, r.Gateway)
	r.Address = hostOf(c.remote)
	return r
}

func values(rates map[string]*Rate) []Rate {
	out := make([]Rate, 0, len(rates))
	for _, r := range rates {
		out = append(out, *r)
	}
	return out
}
