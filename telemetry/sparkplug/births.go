package sparkplug

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

type edgeKey struct{ group, name string }

// edge is an edge node in its present connection.
type edge struct {
	client  string
	heard   int64 // last, us
	born    bool
	session uint64             // bdSeq, which its death certificate repeats
	seq     int                // of its last message; -1: not known
	devices map[string]*device // by name; "" is the edge node itself

	asked    int64 // when it was last asked to be born again, us
	patience int64 // until it is asked once more, us
}

// device is what was said at the birth of a device.
type device struct {
	id      string // under which it is stored
	aliases map[uint64]definition
	types   map[string]uint32 // of integers that are not plain numbers
	online  int64             // when that was last stored, us
	bytes   int
	full    bool // there was no room to remember it
}

type definition struct {
	name     string
	datatype uint32
}

const (
	// bytesMax bounds what a Host remembers: about three million metrics.
	bytesMax = 256 << 20
	// A metric takes its name and so much, an edge node or device the tenfold.
	metricBytes = 64

	second = int64(time.Second / time.Microsecond)
	// silentMax is when an edge node may be forgotten if there is no room.
	silentMax = 3600 * second
	// Somebody who does not answer, or whose counting is wrong, is asked less and less often: a birth may be large.
	patienceMin = 5 * second
	patienceMax = 3600 * second
	// onlineEvery is how often it is stored again that a device is online, in case that the death of an earlier
	// connection was noticed late.
	onlineEvery = 600 * second
)

// find returns the edge node of a message. What it said on another connection does not count.
func (h *Host) find(m *Message, a *address) *edge {
	key := edgeKey{a.group, a.edge}
	e := h.edges[key]
	if e == nil {
		h.tidy(m.Received)
		e = &edge{seq: -1}
		if h.overfull() {
			return e // it is forgotten after this message
		}
		h.edges[key] = e
		h.bytes += 10 * metricBytes
	}
	if e.client != m.Client {
		h.forget(e)
		e.client = m.Client
	}
	e.heard = m.Received
	return e
}

// overfull reports whether there is no room even to note that a birth did not fit.
func (h *Host) overfull() bool { return h.bytes > h.limit+h.limit/8 }

// forget drops what an edge node has said.
func (h *Host) forget(e *edge) {
	for name := range e.devices {
		h.remove(e, name)
	}
	e.born, e.seq = false, -1
}

func (h *Host) remove(e *edge, name string) {
	if d := e.devices[name]; d != nil {
		h.bytes -= d.bytes
		delete(e.devices, name)
	}
}

// tidy forgets edge nodes that are silent, if there is no room.
func (h *Host) tidy(now int64) {
	if h.bytes < h.limit || now-h.tidied < 60*second {
		return
	}
	h.tidied = now
	for key, e := range h.edges {
		if now-e.heard > silentMax {
			h.forget(e)
			h.bytes -= 10 * metricBytes
			delete(h.edges, key)
		}
	}
}

func (h *Host) birth(m *Message, a *address, p *payload) (online string, err error) {
	e := h.find(m, a)
	if a.device == "" {
		h.forget(e)
		e.born, e.seq = true, p.seq
		e.session, _ = sessionOf(p)
	} else if !h.follows(e, p) || !e.born {
		e.ask(m, a)
	}
	d := &device{aliases: map[uint64]definition{}, types: map[string]uint32{}, online: m.Received, bytes: 10 * metricBytes}
	for i := range p.metrics {
		if m := &p.metrics[i]; m.hasAlias {
			d.aliases[m.alias] = definition{m.name, m.datatype}
			d.bytes += metricBytes + len(m.name)
		}
		p.metrics[i].walk("", func(name string, m *metric) {
			if m.datatype >= typeInt8 && m.datatype <= typeInt64 || m.datatype == typeDateTime {
				d.types[name] = m.datatype
				d.bytes += metricBytes + len(name)
			}
		})
	}
	h.remove(e, a.device)
	h.tidy(m.Received)
	if h.overfull() {
		return "true", nil
	}
	if h.bytes+d.bytes > h.limit {
		d = &device{full: true, bytes: 2 * metricBytes}
	}
	if d.id = m.Device; d.id == "" {
		d.id = a.id()
	}
	if e.devices == nil {
		e.devices = map[string]*device{}
	}
	e.devices[a.device] = d
	h.bytes += d.bytes
	return "true", nil
}

func (h *Host) data(m *Message, a *address, p *payload) (online string, err error) {
	e := h.find(m, a)
	d := e.devices[a.device]
	if !h.follows(e, p) || !e.born || d == nil {
		e.ask(m, a)
	}
	if err := d.complete(p); err != nil {
		return "", err
	}
	if d != nil && !d.full && m.Received-d.online >= onlineEvery {
		d.online = m.Received
		return "true", nil
	}
	return "", nil
}

// reread is for a message out of the quarantine: it is read by what is known by now, and changes nothing.
func (e *edge) reread(_ *Message, a *address, p *payload) (online string, err error) {
	return "", e.devices[a.device].complete(p)
}

func (h *Host) death(m *Message, a *address, p *payload) (online string, err error) {
	if m.Received == 0 {
		return "false", nil
	}
	if a.device != "" {
		e := h.find(m, a)
		if !h.follows(e, p) {
			e.ask(m, a)
		}
		h.remove(e, a.device)
		return "false", nil
	}
	e := h.edges[edgeKey{a.group, a.edge}]
	if e == nil {
		a.offline = slices.Clone(m.Online)
		return "false", nil
	}
	if session, ok := sessionOf(p); ok && e.born && session != e.session {
		return "", nil // of an earlier connection, whose end was noticed late
	}
	a.offline = slices.Clone(m.Online)
	for _, d := range e.devices {
		a.offline = append(a.offline, d.id)
	}
	h.forget(e)
	return "false", nil
}

// dropStale ends the session of an edge node whose client has left this node. Its will may have been published by another
// node, and its bdSeq must not make the death of a later connection look like that of an earlier one.
func (h *Host) dropStale(a *address) {
	h.mu.Lock()
	e := h.edges[edgeKey{a.group, a.edge}]
	if e == nil || !e.born || h.Connected == nil {
		h.mu.Unlock()
		return
	}
	client, heard := e.client, e.heard
	h.mu.Unlock()
	if h.Connected(client) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if e.heard == heard {
		e.born = false
	}
}

// sessionOf is the number that births and deaths of one connection have in common.
func sessionOf(p *payload) (bdSeq uint64, ok bool) {
	for i := range p.metrics {
		if p.metrics[i].name == "bdSeq" {
			return p.metrics[i].number, true
		}
	}
	return 0, false
}

// follows reports whether no message is missing between the last one of an edge node and p. One that is sent
// again has the number of the last one.
func (h *Host) follows(e *edge, p *payload) bool {
	last := e.seq
	e.seq = p.seq
	return last < 0 || p.seq < 0 || p.seq == last || p.seq == (last+1)&0xff
}

// ask says that the edge node is to repeat its birth and those of its devices, unless it was asked lately.
func (e *edge) ask(m *Message, a *address) {
	waited := m.Received - e.asked
	if e.asked > 0 && waited < e.patience {
		return
	}
	e.patience = min(2*e.patience, patienceMax)
	if e.patience == 0 || waited > 2*patienceMax {
		e.patience = patienceMin
	}
	e.asked = m.Received
	a.again = true
}

// complete gives metrics the names and types that were said at the birth. d is nil if there was none.
func (d *device) complete(p *payload) error {
	if d == nil {
		d = &device{}
	}
	for i := range p.metrics {
		if err := d.completeOne(&p.metrics[i]); err != nil {
			return err
		}
	}
	return nil
}

func (d *device) completeOne(m *metric) error {
	if m.name == "" && !m.hasAlias {
		return errors.New("a metric has neither a name nor an alias")
	}
	if m.name == "" {
		known, ok := d.aliases[m.alias]
		if !ok {
			return d.unknown(fmt.Sprintf("alias %d", m.alias))
		}
		m.name = known.name
		if m.datatype == 0 {
			m.datatype = known.datatype
		}
	}
	var err error
	m.walk("", func(name string, m *metric) {
		if m.datatype == 0 && (m.field == valueInt || m.field == valueLong) {
			if m.datatype = d.types[name]; d.aliases == nil && err == nil {
				err = d.unknown("the datatype of " + name)
			}
		}
	})
	return err
}

// unknown is why a payload cannot be read.
func (d *device) unknown(what string) error {
	if d.full {
		return fmt.Errorf("%s is unknown: this node has reached its limit of tracked edge nodes, connect some to other nodes", what)
	}
	return fmt.Errorf("%s is unknown: the birth message that defines it did not arrive on this connection, so a rebirth was requested", what)
}
