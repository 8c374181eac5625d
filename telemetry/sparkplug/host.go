package sparkplug

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/telemetry"
)

// Message is one publish under spBv1.0/.
type Message struct {
	Client   string // names the connection; what was said on another one does not count. "" if it came on none
	Topic    string
	Payload  []byte
	Device   string // for which it is stored, instead of the id made of the topic; "" is that one
	Received int64  // microseconds since the epoch; 0 for a will that is only checked at CONNECT, which changes nothing
	// Online lists, for an NDEATH, the ids below its [DeathPrefix] that the cluster has stored as online. A will is often
	// published by another node than the one that saw the births.
	Online []string
	// Uptimes passes on times near 1970, for a pipeline that marks and replaces them. Otherwise they are omitted.
	Uptimes bool
}

// Host turns messages of edge nodes into ours.
type Host struct {
	// Connected reports whether a client is connected to this node now. It is set before the first Decode, and does not
	// block; nil: every client is.
	Connected func(client string) bool

	send func(topic string, payload []byte)

	mu     sync.Mutex
	edges  map[edgeKey]*edge
	bytes  int   // about what they take
	limit  int   // of bytes
	tidied int64 // when edges that are silent were last forgotten, us
}

// NewHost returns a Host that asks for births with send, which must not block. With nil it does not ask.
func NewHost(send func(topic string, payload []byte)) *Host {
	if send == nil {
		send = func(string, []byte) {}
	}
	return &Host{send: send, edges: map[edgeKey]*edge{}, limit: bytesMax}
}

// LimitMemory lowers the memory for births, which is 256 MiB by default. It is called before the first Decode.
func (h *Host) LimitMemory(bytes int64) { h.limit = int(min(bytes, bytesMax)) }

// Decode adds what a message says to out. After an error, which says what is wrong with the message or that
// its names are not known, nothing of it is to be stored. Commands and states give nothing.
func (h *Host) Decode(m *Message, out *telemetry.Builder) error {
	a, ok := parseTopic(m.Topic)
	if !ok {
		if strings.HasPrefix(m.Topic, namespace+"STATE/") {
			return nil
		}
		return fmt.Errorf("topic %s is not of the form spBv1.0/GROUP/TYPE/EDGE or spBv1.0/GROUP/TYPE/EDGE/DEVICE", m.Topic)
	}
	take := h.takes(a.kind)
	if take == nil {
		if a.kind == "NCMD" || a.kind == "DCMD" {
			return nil
		}
		return fmt.Errorf("topic %s: unknown message type %s", m.Topic, a.kind)
	}
	id := m.Device
	if id == "" {
		if id = a.id(); !telemetry.ValidDeviceID(id) {
			return fmt.Errorf("device id %s, derived from the topic, is too long or has an empty part", id)
		}
	}
	p, err := parsePayload(m.Payload)
	if err != nil {
		return fmt.Errorf("invalid Sparkplug B payload: %w", err)
	}
	if a.kind == "NDEATH" && m.Received != 0 {
		h.dropStale(&a)
	}
	h.mu.Lock()
	if e := h.edges[edgeKey{a.group, a.edge}]; m.Client == "" && e != nil && e.client != "" {
		take = e.reread
	}
	online, err := take(m, &a, &p)
	h.mu.Unlock()
	if a.again {
		h.send(namespace+a.group+"/NCMD/"+a.edge, rebirth(m.Received/1000))
	}
	if err != nil {
		return err
	}
	write(out, id, &p, online, strings.HasSuffix(a.kind, "BIRTH"), m.Uptimes)
	writeOffline(out, id, a.offline)
	return nil
}

// offlineMax bounds the devices that one NDEATH sets offline, so that the longest ids fit into a payload.
const offlineMax = 10_000

// writeOffline sets the devices of an edge node offline, each once.
func writeOffline(out *telemetry.Builder, edge string, ids []string) {
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids[:min(len(ids), offlineMax)] {
		if id != edge {
			out.Begin(id, telemetry.NoTime)
			out.Attribute("online", "false")
		}
	}
}

// takes returns what a type of message does to the memory of the Host, under its lock. It gives the metrics
// the names and types that they lack, and says whether the device is online: true, false, or nothing new.
func (h *Host) takes(kind string) func(*Message, *address, *payload) (online string, err error) {
	switch kind {
	case "NBIRTH", "DBIRTH":
		return h.birth
	case "NDATA", "DDATA":
		return h.data
	case "NDEATH", "DDEATH":
		return h.death
	}
	return nil
}

// write adds the metrics to out, each at its own time.
func write(out *telemetry.Builder, id string, p *payload, online string, birth, uptimes bool) {
	var values telemetry.Moments
	if online != "" { // by the clock of the cluster: a death certificate was written when the connection began
		values.Attribute(id, telemetry.NoTime, "online", online)
	}
	var left []string
	for i := range p.metrics {
		p.metrics[i].walk("", func(name string, m *metric) {
			text, attribute, ok := m.value()
			at := p.timeOf(m, uptimes)
			switch {
			case m.transient || isControl(name):
			case !ok:
				left = append(left, name+" ("+typeName(m.datatype)+")")
			case m.field == valueString && attribute && m.datatype != typeUUID && !strings.HasPrefix(name, "Properties/"):
				values.State(id, at, name, text, m.status)
			case attribute:
				values.Attribute(id, at, name, text)
			default:
				values.Qualified(id, at, name, text, m.unit, m.status)
			}
		})
	}
	if birth {
		if text := strings.Join(left, ", "); text != "" {
			values.Attribute(id, telemetry.NoTime, "not_stored", strings.ToValidUTF8(text[:min(len(text), leftMax)], ""))
		}
	}
	values.AppendTo(out)
}

// leftMax is how many bytes are kept of the list of metrics that are not stored.
const leftMax = 1024

// isControl reports whether a metric is there for the protocol and measures nothing.
func isControl(name string) bool {
	return name == "bdSeq" || strings.HasPrefix(name, "Node Control/") || strings.HasPrefix(name, "Device Control/")
}

// walk calls f for a metric, or for all members of a template, whose names are put together like folders.
func (m *metric) walk(folder string, f func(name string, m *metric)) {
	switch {
	case m.field != valueTemplate:
		f(folder+m.name, m)
	case !m.pattern:
		for i := range m.members {
			member := &m.members[i]
			if member.time == 0 {
				member.time = m.time
			}
			member.status = cmp.Or(member.status, m.status)
			member.walk(folder+m.name+"/", f)
		}
	}
}
