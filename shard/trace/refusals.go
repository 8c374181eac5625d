package trace

import (
	"bytes"
	"container/list"
	"iter"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is what was refused.
type Kind uint8

// The kinds. Each has a table of its own, so that a flood of one does not displace the others.
const (
	Login      Kind = iota
	Publish         // or turned away without an outcome
	Unrouted        // a publish that is no telemetry, and has no subscriber
	Connection      // that the node has ended
	kinds
)

func (k Kind) String() string { return [...]string{"login", "publish", "unrouted", "connection"}[k] }

const (
	refusalsMax  = 2048 // of a kind on a node: 2 MiB if all texts are as long as they may be
	ofDeviceMax  = 8    // so that one device does not displace the others
	textBytesMax = 256  // of a reason, a topic or a client id

	// A payload that is refused has not been parsed, and should not cost more than if it had. So much of it is searched for devices.
	searchedBytesMax = 64 << 10
	namedMax         = 256
	// searchedPerSecond keeps a node that refuses everything from spending its time on that.
	searchedPerSecond = 200
)

// Refusal is something that was refused, once or many times in the same way.
type Refusal struct {
	Kind                   Kind
	Reason                 string // the latest
	Client, Topic, Address string
	Count                  uint64
	Last                   int64 // microseconds
}

// like reports whether o is the same again. Numbers in a reason, such as how long to wait, do not count.
func (r *Refusal) like(o *Refusal) bool {
	if r.Client != clip(o.Client) || r.Topic != clip(o.Topic) {
		return false
	}
	const digits = "0123456789"
	for x, y := r.Reason, clip(o.Reason); x != y; x, y = x[1:], y[1:] {
		if x, y = strings.TrimLeft(x, digits), strings.TrimLeft(y, digits); x == "" || y == "" || x[0] != y[0] {
			return x == y
		}
	}
	return true
}

// refusals are the latest ones of a kind.
type refusals struct {
	mu     sync.Mutex // a leaf
	latest list.List  // of *refused, the latest first
	by     map[string]*list.Element
	n      int
	since  int64 // no device has been forgotten that was refused since
}

type refused struct {
	device string
	list   []Refusal // the latest last
	since  int64     // none of them has been forgotten since
}

// add copies what it keeps of its arguments: they may be parts of a large packet.
func (x *refusals) add(device string, r *Refusal) {
	if device == "" {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	d := x.touch(clip(device))
	i := slices.IndexFunc(d.list, func(old Refusal) bool { return old.like(r) })
	var next Refusal
	if i >= 0 {
		next = d.list[i]
	} else {
		next = Refusal{Kind: r.Kind, Client: own(r.Client), Topic: own(r.Topic)}
		if len(d.list) == ofDeviceMax {
			i, d.since = 0, d.list[0].Last
		} else {
			x.n++
		}
	}
	if i >= 0 {
		d.list = slices.Delete(d.list, i, i+1)
	}
	if next.Reason != clip(r.Reason) {
		next.Reason = own(r.Reason)
	}
	next.Count, next.Last, next.Address = next.Count+1, r.Last, r.Address
	d.list = append(d.list, next)
	for x.n > refusalsMax {
		old := x.latest.Remove(x.latest.Back()).(*refused)
		delete(x.by, old.device)
		x.n, x.since = x.n-len(old.list), old.list[len(old.list)-1].Last
	}
}

// touch makes a device the latest one.
func (x *refusals) touch(device string) *refused {
	if e := x.by[device]; e != nil {
		x.latest.MoveToFront(e)
		return e.Value.(*refused)
	}
	if x.by == nil {
		x.by = map[string]*list.Element{}
	}
	d := &refused{device: strings.Clone(device)}
	x.by[d.device] = x.latest.PushFront(d)
	return d
}

// of are the refusals of a device whose last time is not before the period.
func (x *refusals) of(q *Query) (out []Refusal, since int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.by[clip(q.Device)]
	if e == nil {
		return nil, x.since
	}
	d := e.Value.(*refused)
	return slices.DeleteFunc(slices.Clone(d.list), func(r Refusal) bool { return r.Last < q.From }), max(x.since, d.since)
}

// LatestRefusals returns the latest refusal of a kind for each client or device that has had one since a time.
func (r *Recorder) LatestRefusals(kind Kind, since int64) map[string]Refusal {
	if !r.remembers() {
		return nil
	}
	x := &r.refusals[kind]
	x.mu.Lock()
	defer x.mu.Unlock()
	out := map[string]Refusal{}
	for device, e := range x.by {
		all := e.Value.(*refused).list
		if last := all[len(all)-1]; last.Last >= since {
			out[device] = last
		}
	}
	return out
}

// Closed notes that a client was not let in (Login), or that the node has ended its connection (Connection).
func (r *Recorder) Closed(kind Kind, client string, remote net.Addr, reason string) {
	if !r.remembers() {
		return
	}
	address, _, _ := net.SplitHostPort(remote.String()) // "" for what is no network
	r.refusals[kind].add(client, &Refusal{Kind: kind, Reason: reason, Client: client, Address: address, Last: now()})
}

// Refused notes a publish that goes into no log, for everybody of whom somebody may ask: its client, the device or gateway
// of its topic, and the devices that its payload names. It keeps nothing of p.
func (r *Recorder) Refused(p *telemetry.Publish, result *telemetry.Result) {
	r.note(Publish, p, result.Reason)
	r.End(r.Begin(p), result)
}

// Unrouted notes a publish that may have been meant as telemetry, and that nobody wants.
func (r *Recorder) Unrouted(p *telemetry.Publish, reason string) { r.note(Unrouted, p, reason) }

func (r *Recorder) note(kind Kind, p *telemetry.Publish, reason string) {
	if !r.remembers() {
		return
	}
	x, one := &r.refusals[kind], Refusal{Kind: kind, Reason: reason, Topic: p.Topic, Last: now()}
	owner := p.Device
	if p.Topic != "" {
		one.Client = p.Client
	}
	if owner == "" {
		owner = topicOwner(p.Topic)
	}
	if x.add(owner, &one); one.Client != owner {
		x.add(one.Client, &one)
	}
	if p.Device != "" || kind == Unrouted || !r.searched.Allow() {
		return
	}
	seen := map[string]bool{owner: true, one.Client: true}
	for device := range named(p.JSON()) {
		if !seen[device] {
			seen[device] = true
			x.add(device, &one)
		}
	}
}

// topicOwner is the device or gateway below which a topic is; "" if there is none.
func topicOwner(topic string) string {
	if first, rest, _ := strings.Cut(topic, "/"); first == "devices" || first == "gateways" {
		id, _, _ := strings.Cut(rest, "/")
		return id
	}
	return ""
}

// named are the devices that a payload seems to name. It need not be JSON to its end.
func named(payload []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		rest := payload[:min(len(payload), searchedBytesMax)]
		for range namedMax {
			var ok bool
			if _, rest, ok = bytes.Cut(rest, []byte(`"device_id"`)); !ok {
				return
			}
			if rest, ok = bytes.CutPrefix(bytes.TrimLeft(rest, ": \t\r\n"), []byte(`"`)); !ok {
				continue
			}
			id, _, ok := bytes.Cut(rest[:min(len(rest), textBytesMax)], []byte(`"`))
			if device := string(id); ok && telemetry.ValidDeviceID(device) && !yield(device) {
				return
			}
		}
	}
}

func clip(s string) string { return s[:min(len(s), textBytesMax)] }

// own is a bounded copy of a text.
func own(s string) string { return strings.Clone(clip(s)) }
