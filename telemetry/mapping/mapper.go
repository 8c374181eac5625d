package mapping

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
	"github.com/sluice-iot/sluice/telemetry/sparkplug"
)

// Mapper reads publishes by rules.
type Mapper struct {
	// Send publishes what a Decoder has to say to a device, without blocking. It is set before the first Map;
	// without it nothing is said.
	Send func(topic string, payload []byte)
	// Connected reports whether a client is connected to this node, without blocking. Online lists the devices whose id has a
	// prefix and whose attribute online is true. Both are set like Send, and may be nil.
	Connected func(client string) bool
	Online    func(prefix string) ([]string, error)
	// DeviceTags adds to the tags that name the device in Telegraf's metrics. It is set like Send, and may be nil.
	DeviceTags *devicetag.Tracker
	// StateBytesMax lowers the memory for Sparkplug births. It is set like Send; 0 keeps the default.
	StateBytesMax int64
	// Merged is told of a payload that gives one series the values of several sources, and must not block. It is set like Send, and may be nil.
	Merged func(device, topic, description string)
	// Samples gets the messages that store readings. It is set like Send, and may be nil.
	Samples *Samples

	rules     atomic.Pointer[index]         // nil: there are none
	positions atomic.Pointer[positionCache] // nil until it is needed
	contexts  sync.Pool
	made      struct {
		sync.Mutex
		decoders map[string]Decoder
	}
	publishes *prometheus.CounterVec
	odd       prometheus.Counter

	commands        atomic.Pointer[[]*command] // nil: there are none
	commandsChanged atomic.Pointer[func()]
}

// What becomes of a publish whose topic has a rule, the label values of mapping_publishes_total.
const (
	outcomeMapped     = "mapped"
	outcomeNothing    = "nothing"    // it has no reading
	outcomeUnreadable = "unreadable" // it is in quarantine
)

// New returns a Mapper without rules. reg may be nil.
func New(reg prometheus.Registerer) *Mapper {
	f := promauto.With(reg)
	m := &Mapper{publishes: f.NewCounterVec(prometheus.CounterOpts{
		Namespace: "sluice", Subsystem: "mapping", Name: "publishes_total", Help: "Publishes that matched a mapping rule, by outcome.",
	}, []string{"outcome"})}
	m.odd = f.NewCounter(prometheus.CounterOpts{
		Namespace: "sluice", Subsystem: "mapping", Name: "odd_messages_total", Help: "Mapped messages in which some, but not all, of the values named by the rule produced a reading.",
	})
	m.made.decoders = map[string]Decoder{}
	m.contexts.New = func() any { return &context{out: &telemetry.Builder{}} }
	for _, outcome := range []string{outcomeMapped, outcomeNothing, outcomeUnreadable} {
		m.publishes.WithLabelValues(outcome)
	}
	return m
}

// Check reports every mistake in mappings, by their names, and rules that have the same topics.
func Check(texts map[string]string) error {
	_, _, err := compile(texts)
	return err
}

// CheckOne is Check for one of several mappings: what is wrong with the others does not keep it out.
func CheckOne(texts map[string]string, name string) error {
	if _, err := parse(name, texts[name]); err != nil {
		return fmt.Errorf("mapping %s: %w", name, err)
	}
	others := maps.Clone(texts)
	delete(others, name)
	x, _, _ := compile(others)
	rules, _ := parse(name, texts[name])
	var errs []error
	for _, r := range rules {
		if other := x.add(r); other != nil {
			errs = append(errs, twice(r, other))
		}
	}
	return errors.Join(errs...)
}

func twice(r, other *rule) error {
	return fmt.Errorf("mapping %s: line %d: topic %s: the rule in line %d of %s matches the same topics", r.file, r.line, r.topic.text, other.line, other.file)
}

// compile makes one index of all mappings. What is wrong with one does not keep the others out.
func compile(texts map[string]string) (x *index, n int, err error) {
	var errs []error
	x = &index{}
	for _, name := range sortedKeys(texts) {
		rules, commands, err := parseAll(name, texts[name])
		if err != nil {
			errs = append(errs, fmt.Errorf("mapping %s: %w", name, err))
			continue
		}
		x.commands = append(x.commands, commands...)
		for _, r := range rules {
			if other := x.add(r); other != nil {
				errs = append(errs, twice(r, other))
				continue
			}
			n++
		}
	}
	return x, n, errors.Join(errs...)
}

// Set puts rules in the place of all before; texts are mappings by their names. What is wrong with one is
// reported, and the others count.
func (m *Mapper) Set(texts map[string]string) error {
	x, n, err := compile(texts)
	m.setCommands(x.commands)
	if n == 0 {
		x = nil
	}
	m.rules.Store(x)
	return err
}

// Map makes telemetry of a publish, and reports whether it has. If it has not, the publish is for
// subscribers alone, as without rules. user is the name that the client connected with.
func (m *Mapper) Map(p *telemetry.Publish, user string) bool {
	return m.publish(p, &Message{Topic: p.Topic, Payload: p.Payload, Client: p.Client, User: user, Received: p.Received})
}

// MapWill is Map for a last will that is due. It may wait for the cluster; after an error the caller retries.
func (m *Mapper) MapWill(p *telemetry.Publish) (bool, error) {
	if len(p.Payload) == 0 { // not a Protobuf message of zeros
		return false, nil
	}
	msg := &Message{Topic: p.Topic, Payload: p.Payload, Client: p.Client, Received: p.Received}
	prefix, death := sparkplug.DeathPrefix(p.Topic)
	if x := m.rules.Load(); death && x != nil && m.Online != nil && telemetry.ValidDeviceID(prefix) {
		if r := x.find(p.Topic, true); r != nil && !r.ignore && r.kind == "sparkplug" {
			var err error
			if msg.online, err = m.Online(prefix); err != nil {
				return false, fmt.Errorf("list the devices of edge node %s: %w", prefix, err)
			}
		}
	}
	return m.publish(p, msg), nil
}

// Peek implements broker.Mapper. It reads with decoders of its own, so that a refused publish cannot
// change the Sparkplug state of an edge node, or cause a command to it.
func (m *Mapper) Peek(p *telemetry.Publish, user string) (device string, ok bool) {
	x := m.rules.Load()
	if x == nil || x.find(p.Topic, true) == nil {
		return "", false
	}
	reader, scratch := New(nil), *p
	reader.rules.Store(x)
	msg := &Message{Topic: p.Topic, Payload: p.Payload, Client: p.Client, User: user, Received: p.Received}
	ok = reader.publish(&scratch, msg)
	return msg.Device, ok
}

// Replay is Map for a payload out of the quarantine, where Device is all that is known of its connection.
func (m *Mapper) Replay(p *telemetry.Publish) bool {
	if p.Topic == "" {
		return false
	}
	home := p.Device
	name := telemetry.ForeignName(home)
	p.Device = "" // a gateway's payload has none
	if m.publish(p, &Message{Topic: p.Topic, Payload: p.Payload, Client: name, User: name, Received: p.Received, Replay: true}) {
		return true
	}
	p.Device = home
	return false
}

func (m *Mapper) publish(p *telemetry.Publish, msg *Message) bool {
	r := m.rules.Load().ruleFor(p.Topic, p.Payload)
	if r == nil || r.passes(p.Payload) && !r.endsValues(p.Topic) {
		return false
	}
	outcome := m.read(r, msg, p, nil)
	m.publishes.WithLabelValues(outcome).Inc()
	if outcome == outcomeMapped {
		m.Samples.add(r, msg)
	}
	return outcome != outcomeNothing
}

// read changes p into what the rule makes of msg, and says what that is.
func (m *Mapper) read(r *rule, msg *Message, p *telemetry.Publish, explain func(path, why string)) (outcome string) {
	c := m.contexts.Get().(*context)
	defer m.contexts.Put(c)
	c.out.Reset()
	msg.tags = m.DeviceTags
	*c = context{rule: r, received: msg.Received, parts: r.topic.parts(append(c.parts[:0], msg.Client, msg.User), msg.Topic), explain: explain,
		readings: c.readings[:0], attributes: c.attributes[:0], unread: c.unread[:0], keys: c.keys[:0], out: c.out,
		sourced: c.sourced[:0], keepsAll: msg.merges != nil}
	if name := textOf(r.device, c); name != "" {
		if id := telemetry.DeviceIDOf(name); telemetry.ValidDeviceID(id) {
			msg.Device = id
		}
	}
	var err error
	if len(msg.Payload) == 0 && r.kind != kindProtobuf {
		c.endAll(msg.Device)
	} else if decoders[r.kind] != nil {
		err = m.decoder(r.kind).Decode(msg, c.out)
	} else if c.payload, err = r.document(msg); err == nil {
		if c.keepsMetadata(msg.Topic) {
			c.metadataOf = telemetry.ParseTopic(msg.Topic).ID
		}
		err = c.read()
	}
	if c.metadataOf != "" && !c.matched { // it remains native telemetry, which reports the other keys
		return outcomeNothing
	}
	if err == nil && c.full() {
		err = errors.New("payload has too many messages: split it")
	}
	switch {
	case err != nil:
		p.Device, p.Quarantine = msg.Device, err.Error()
		return outcomeUnreadable
	case c.out.Count() == 0:
		return outcomeNothing
	}
	if explain == nil {
		m.odd.Add(float64(c.odds))
	}
	m.checkSources(c, msg)
	p.Loss = c.loss
	p.Extents = c.extents
	if own(&r.topic) {
		p.Device = "" // the messages name their devices
	}
	if p.Payload == nil {
		p.Payload = []byte{} // a nil Source means that nothing was mapped
	}
	p.Source, p.Payload, p.Unread = p.Payload, bytes.Clone(c.out.Payload()), slices.Clone(c.unread)
	return outcomeMapped
}

func (m *Mapper) decoder(kind string) Decoder {
	m.made.Lock()
	defer m.made.Unlock()
	if m.made.decoders[kind] == nil {
		m.made.decoders[kind] = decoders[kind](m)
	}
	return m.made.decoders[kind]
}

// Topics lists the topics of the rules in a text that Check accepts.
func Topics(text string) []string {
	rules, _ := parse("", text)
	out := make([]string, len(rules))
	for i, r := range rules {
		out[i] = r.topic.text
	}
	return slices.Clip(out)
}
