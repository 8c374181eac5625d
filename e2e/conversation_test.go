package e2e

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// Conversations drawn from a seed: clients on all nodes subscribe, publish, leave, and
// come back elsewhere, also while nodes die. What each was told is compared with what one
// broker may and must tell it. SLUICE_SOAK_SEED and SLUICE_SOAK_DURATION choose others.

const (
	talkers   = 6
	crew      = 3 // of them share the jobs
	talkOpen  = 8 // publishes of a client that are not complete
	talkPause = 20 * time.Millisecond
	talkAway  = time.Second     // at most
	talkQuiet = 2 * time.Second // for what should not come
	jobs      = "$share/crew/jobs/+"
)

// changing are filters that clients subscribe to and leave again, each with its QoS.
var changing = []struct {
	filter string
	qos    byte
}{{"talk/#", 1}, {"talk/+/2", 2}, {"talk/+/1", 2}, {"talk/3/+", 1}, {"+/0/+", 2}}

// book has everything that was said and heard. A time is the number of an event.
type book struct {
	faults bool // nodes die

	mu      sync.Mutex
	now     int
	said    []*saying
	byText  map[string]*saying
	talkers []*talker
}

// saying is one message. Until it is acknowledged, it may reach everybody who subscribes.
type saying struct {
	topic, text string
	qos         byte
	by          *talker
	sent, acked int // 0: not acknowledged
}

// span is one subscription: SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK. The session's end
// is the last two at once.
type span struct {
	filter                     string
	qos                        byte
	asked, sure, leaving, left int
}

type hearing struct {
	said *saying
	qos  byte
	at   int
}

type talker struct {
	*exact
	b      *book
	rng    *rand.Rand
	number int
	keeps  string    // the filter that it never leaves
	on     net.Conn  // the connection of its session, if that ends with it
	spans  []*span   // this and the following under b.mu
	ears   []hearing // in order
	states []*saying // of the retained topic that is its own
}

// at notes what happens at the next time.
func (b *book) at(f func(now int)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now++
	f(b.now)
}

func (b *book) join(t *testing.T, nodes []*devcluster.Node, i int, seed uint64) *talker {
	durable := i < talkers-2
	k := &talker{exact: newExact(t, nodes, i%len(nodes), fmt.Sprintf("talker-%d", i), durable), b: b, number: i,
		rng: rand.New(rand.NewPCG(seed, uint64(i))), keeps: fmt.Sprintf("talk/%d/+", (i+1)%talkers)}
	k.on, k.heard = k.conn, k.hear
	k.change(k.keeps, 2)
	if i < crew {
		k.change(jobs, 2)
	}
	return k
}

func (k *talker) hear(m *packets.Publish) {
	k.b.at(func(int) {
		s := k.b.byText[string(m.Payload)]
		if s == nil || s.topic != m.Topic {
			k.t.Errorf("%s was told %q on %s, which nobody has said", k.id, m.Payload, m.Topic)
			return
		}
		k.ears = append(k.ears, hearing{s, m.QoS, k.b.now})
	})
}

// step handles what comes within a moment.
func (k *talker) step(d time.Duration) {
	if err := k.conn.SetReadDeadline(time.Now().Add(d)); err == nil {
		if _, err := k.in.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
	k.take()
}

func (k *talker) take() *packets.ControlPacket {
	p := k.read(time.Now().Add(patience))
	if p != nil {
		if answer := k.note(p); answer != nil {
			k.send(answer)
		}
	}
	if k.conn != k.on {
		k.moved()
	}
	return p
}

// moved ends the subscriptions of a session that has ended with its connection.
func (k *talker) moved() {
	k.on = k.conn
	if k.durable {
		return
	}
	k.b.at(func(now int) {
		for _, s := range k.spans {
			if s.left == 0 {
				s.leaving, s.left = now, now
			}
		}
	})
}

// subscription returns the one with a filter, nil if there is none.
func (k *talker) subscription(filter string) *span {
	at := slices.IndexFunc(k.spans, func(s *span) bool { return s.filter == filter && s.left == 0 })
	if at < 0 {
		return nil
	}
	return k.spans[at]
}

// change subscribes to a filter, or ends the subscription that there is.
func (k *talker) change(filter string, qos byte) {
	s := k.subscription(filter)
	if s == nil {
		s = &span{filter: filter, qos: qos}
		k.b.at(func(now int) { s.asked = now; k.spans = append(k.spans, s) })
		k.ask(s, func(id uint16) packets.Packet {
			return &packets.Subscribe{PacketID: id, Properties: &packets.Properties{}, Subscriptions: []packets.SubOptions{{Topic: filter, QoS: qos}}}
		}, func(now int) { s.sure = now })
		return
	}
	k.b.at(func(now int) { s.leaving = now })
	k.ask(s, func(id uint16) packets.Packet {
		return &packets.Unsubscribe{PacketID: id, Properties: &packets.Properties{}, Topics: []string{filter}}
	}, func(now int) { s.left = now })
}

// ask sends a request until it is answered, or the session has ended.
func (k *talker) ask(s *span, request func(id uint16) packets.Packet, answered func(now int)) {
	for s.left == 0 {
		k.lastID++
		k.send(request(k.lastID))
		for conn := k.conn; k.conn == conn; {
			var id uint16
			if p := k.take(); p != nil {
				switch m := p.Content.(type) {
				case *packets.Suback:
					id = m.PacketID
				case *packets.Unsuback:
					id = m.PacketID
				}
			}
			if id == k.lastID {
				k.b.at(answered)
				return
			}
		}
	}
}

// say publishes on a topic of its own, whose messages all have one QoS.
func (k *talker) say() {
	if len(k.open) >= talkOpen {
		return
	}
	s := &saying{by: k, qos: byte(k.rng.IntN(3))}
	root := "talk"
	if k.rng.IntN(5) == 0 {
		root = "jobs"
	}
	s.topic = fmt.Sprintf("%s/%d/%d", root, k.number, s.qos)
	if root == "jobs" {
		s.topic = fmt.Sprintf("jobs/%d-%d", k.number, s.qos)
	}
	k.b.at(func(now int) {
		s.sent, s.text = now, fmt.Sprintf("%s %d", s.topic, now)
		k.b.said = append(k.b.said, s)
		k.b.byText[s.text] = s
	})
	if s.qos == 0 {
		k.send(&packets.Publish{Topic: s.topic, Payload: []byte(s.text)})
		return
	}
	k.begin(&exchange{topic: s.topic, text: s.text, qos: s.qos, complete: func() { k.b.at(func(now int) { s.acked = now }) }})
}

// state changes what is retained on its topic, or clears it.
func (k *talker) state() {
	if len(k.open) >= talkOpen {
		return
	}
	s := &saying{topic: fmt.Sprintf("state/%d", k.number), qos: 1}
	k.b.at(func(now int) {
		if s.sent = now; k.rng.IntN(4) > 0 {
			s.text = fmt.Sprintf("%s %d", s.topic, now)
		}
		k.states = append(k.states, s)
	})
	k.begin(&exchange{topic: s.topic, text: s.text, qos: 1, retain: true, complete: func() { k.b.at(func(now int) { s.acked = now }) }})
}

// leave breaks off, says good-bye, or just connects elsewhere.
func (k *talker) leave() {
	switch k.rng.IntN(3) {
	case 0:
		k.old = append(k.old, k.conn)
	case 1:
		k.send(&packets.Disconnect{Properties: &packets.Properties{}})
		fallthrough
	default:
		_ = k.conn.Close()
		time.Sleep(time.Duration(k.rng.Int64N(int64(talkAway))))
	}
	k.connect(k.rng.IntN(len(k.nodes)))
	k.moved()
}

// talk does something every now and then until it should be silent, and listens until the end.
func (k *talker) talk(silent, end <-chan struct{}) {
	for {
		k.step(talkPause)
		select {
		case <-end:
			return
		case <-silent:
			continue
		default:
		}
		switch n := k.rng.IntN(100); {
		case k.subscription(k.keeps) == nil:
			k.change(k.keeps, 2)
		case n < 80:
			k.say()
		case n < 88:
			k.state()
		case n < 97:
			f := changing[k.rng.IntN(len(changing))]
			k.change(f.filter, f.qos)
		default:
			k.leave()
		}
	}
}

// meets is the simplest reading of the standard.
func meets(filter, topic string) bool {
	f, t := strings.Split(strings.TrimPrefix(filter, "$share/crew/"), "/"), strings.Split(topic, "/")
	for i := range f {
		if f[i] == "#" {
			return true
		}
		if i >= len(t) || f[i] != "+" && f[i] != t[i] {
			return false
		}
	}
	return len(f) == len(t)
}

// lingers is how long a message can be on its way to another node behind its
// acknowledgement, in events of this book: some 200 ms. Who subscribes there meanwhile may hear it.
const lingers = 100

// may reports whether a talker can have been subscribed to a message on its way; must,
// whether it was from before it was sent until now, so that it cannot miss it.
func (k *talker) may(s *saying) bool {
	return slices.ContainsFunc(k.spans, func(v *span) bool {
		return meets(v.filter, s.topic) && (s.acked == 0 || v.asked < s.acked+lingers) && (v.left == 0 || v.left > s.sent)
	})
}

// asks reports whether a talker subscribed to a topic between two hearings: what it heard
// on one node before, may still be on its way to the next.
func (k *talker) asks(topic string, from, to int) bool {
	return slices.ContainsFunc(k.spans, func(v *span) bool { return meets(v.filter, topic) && v.asked > from && v.asked < to })
}

// history tells when a talker subscribed to a topic, and when it left.
func (k *talker) history(topic string) string {
	var b strings.Builder
	for _, v := range k.spans {
		if meets(v.filter, topic) {
			fmt.Fprintf(&b, "%s asked %d, sure %d, leaving %d, left %d; ", v.filter, v.asked, v.sure, v.leaving, v.left)
		}
	}
	return b.String()
}

func (k *talker) must(s *saying) bool {
	return s.acked > 0 && (k.durable || !k.b.faults) && k.listens(s, math.MaxInt)
}

// listens reports whether a talker was subscribed from before a message until then.
func (k *talker) listens(s *saying, until int) bool {
	return slices.ContainsFunc(k.spans, func(v *span) bool {
		return meets(v.filter, s.topic) && v.sure > 0 && v.sure < s.sent && (v.leaving == 0 || v.leaving > until)
	})
}

func isJob(s *saying) bool { return strings.HasPrefix(s.topic, "jobs/") }

// missing lists what somebody must hear and has not heard.
func (b *book) missing() (out []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	heard := map[*saying]bool{}
	for _, k := range b.talkers {
		own := map[*saying]bool{}
		for _, h := range k.ears {
			own[h.said], heard[h.said] = true, true
		}
		for _, s := range b.said {
			if !isJob(s) && !own[s] && k.must(s) {
				out = append(out, fmt.Sprintf("%s has not heard %q, sent at %d and acknowledged at %d", k.id, s.text, s.sent, s.acked))
			}
		}
	}
	for _, s := range b.said {
		switch {
		case s.qos > 0 && s.acked == 0 && s.by.durable:
			out = append(out, fmt.Sprintf("%s waits for the acknowledgement of %q", s.by.id, s.text))
		case isJob(s) && s.acked > 0 && !heard[s]:
			out = append(out, fmt.Sprintf("nobody has taken %q, acknowledged at %d", s.text, s.acked))
		}
	}
	return out
}

// judge compares what was heard with what may be heard.
func (b *book) judge(t *testing.T) {
	takers := map[*saying][]string{}
	for _, k := range b.talkers {
		times := map[*saying][]hearing{}
		latest := map[string]hearing{}
		for _, h := range k.ears {
			s := h.said
			if isJob(s) {
				takers[s] = append(takers[s], k.id)
			}
			if !k.may(s) {
				t.Errorf("%s was told %q, sent at %d and acknowledged at %d, to which it was not subscribed, at %d (%s)", k.id, s.text, s.sent, s.acked, h.at, k.history(s.topic))
			}
			if h.qos > s.qos {
				t.Errorf("%s was told %q with QoS %d", k.id, s.text, h.qos)
			}
			if h.qos > 0 && len(times[s]) == 0 && !isJob(s) {
				// What was sent before the subscription may come when its publisher sends it again.
				if before, ok := latest[s.topic]; ok && before.said.sent > s.sent && k.listens(s, before.at) {
					t.Errorf("%s was told %q behind %q", k.id, s.text, before.said.text)
				}
				latest[s.topic] = h
			}
			times[s] = append(times[s], h)
		}
		for s, hs := range times {
			if slices.ContainsFunc(hs, func(h hearing) bool { return h.qos == 1 }) {
				continue
			}
			for i := range hs[1:] {
				if a, b := hs[i], hs[i+1]; !k.asks(s.topic, a.at, b.at) {
					t.Errorf("%s was told %q with QoS %d and %d, at %d and %d (%s)", k.id, s.text, a.qos, b.qos, a.at, b.at, k.history(s.topic))
				}
			}
		}
	}
	for s, who := range takers {
		if s.qos != 1 && len(who) > 1 {
			t.Errorf("%q was given to %v", s.text, who)
		}
	}
}

// look asks any node what is retained, and compares it with what may be.
func (b *book) look(t *testing.T, nodes []*devcluster.Node, rng *rand.Rand) {
	c := newExact(t, nodes, rng.IntN(len(nodes)), "onlooker", false)
	defer c.close()
	got := map[string]string{}
	c.heard = func(m *packets.Publish) { got[m.Topic] = string(m.Payload) }
	before := 0
	b.at(func(now int) { before = now })
	conn := c.conn
	c.subscribe("state/+")
	c.send(&packets.Pingreq{})
	for c.conn == conn {
		p := c.read(time.Now().Add(patience))
		if p == nil {
			return // its node has died
		}
		if answer := c.note(p); answer != nil {
			c.send(answer)
		}
		if p.Type == packets.PINGRESP {
			break
		}
	}
	if c.conn != conn {
		return
	}
	b.at(func(int) {
		for _, k := range b.talkers {
			possible := []string{""}
			for _, s := range k.states {
				if s.acked > 0 && s.acked < before {
					possible = nil
				}
				possible = append(possible, s.text)
			}
			if topic := fmt.Sprintf("state/%d", k.number); !slices.Contains(possible, got[topic]) {
				t.Errorf("%s has %q on %s, want one of %q", nodes[c.at].ID, got[topic], topic, possible)
			}
		}
	})
}

func converse(t *testing.T, faults bool) {
	seed, length, dir := soakSettings(t)
	t.Logf("SLUICE_SOAK_SEED=%d SLUICE_SOAK_DURATION=%v", seed, length)
	nodes := testcluster.Start(t, soakShards(length), func(o *devcluster.Options) {
		if dir != "" {
			o.Dir = dir
		}
	}).Nodes()
	b := &book{faults: faults, byText: map[string]*saying{}}
	for i := range talkers {
		b.talkers = append(b.talkers, b.join(t, nodes, i, seed))
	}
	silent, end := make(chan struct{}), make(chan struct{})
	var talking sync.WaitGroup
	for _, k := range b.talkers {
		talking.Go(func() { k.talk(silent, end) })
	}
	rng := rand.New(rand.NewPCG(seed, talkers))
	for stop := time.Now().Add(length); time.Now().Before(stop) && !t.Failed(); {
		b.look(t, nodes, rng)
		if faults {
			n := nodes[rng.IntN(len(nodes))]
			if err := n.Kill(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Duration(rng.Int64N(int64(2 * time.Second))))
			b.look(t, nodes, rng)
			restartNode(t, n)
		}
		time.Sleep(time.Duration(rng.Int64N(int64(time.Second))))
	}
	close(silent)
	for last := time.Now().Add(patience); len(b.missing()) > 0 && time.Now().Before(last) && !t.Failed(); {
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(talkQuiet)
	b.look(t, nodes, rng)
	close(end)
	talking.Wait()
	if lost := b.missing(); len(lost) > 0 {
		t.Errorf("%d are missing: %s", len(lost), strings.Join(lost[:min(len(lost), 20)], "\n"))
	}
	b.judge(t)
	t.Logf("%d messages", len(b.said))
}

func TestAConversationOverThreeNodesIsThatOfOneBroker(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { converse(t, false) })
}

func TestAConversationGoesOnWhileNodesDie(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { converse(t, true) })
}
