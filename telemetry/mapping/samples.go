package mapping

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// A topic keeps its samplesPerTopic latest samples, because its messages can differ in their fields. After the first ones, it
	// is sampled once in sampleInterval.
	samplesPerTopic = 4
	sampleInterval  = 15 * time.Second
	// topicsPerRule and sampleBytesMax bound the memory. A rule may always have topicsGuaranteed, so a busy one displaces no other.
	topicsPerRule    = 512
	topicsGuaranteed = 4
	sampleBytesMax   = 16 << 20
	payloadBytesMax  = 64 << 10
	// sampleLife covers devices that report once a day, over a weekend. sweepInterval is how often silent topics make room.
	sampleLife    = 4 * 24 * time.Hour
	sweepInterval = time.Hour
)

// Samples keeps recent messages from which mappings have stored readings, so that a change can be tried on them. The zero value is
// ready, and safe for concurrent use.
type Samples struct {
	mu      sync.RWMutex
	byTopic map[string]*sampledTopic
	byRule  map[string]int // topics, by the pattern of the rule that has first read them
	bytes   int
	swept   int64
}

type sampledTopic struct {
	pattern  string
	messages []Message // oldest first; never changed in place
}

func (t *sampledTopic) last() int64 { return t.messages[len(t.messages)-1].Received }

func sizeOf(m *Message) int {
	const overhead = 200
	return overhead + len(m.Topic) + len(m.Payload) + len(m.Client) + len(m.User)
}

// wants needs the read lock.
func (s *Samples) wants(r *rule, m *Message) bool {
	if t := s.byTopic[m.Topic]; t != nil {
		filling := len(t.messages) < samplesPerTopic && s.bytes < sampleBytesMax
		return filling || m.Received-t.last() >= sampleInterval.Microseconds()
	}
	topics := s.byRule[r.topic.text]
	return topics < topicsGuaranteed || topics < topicsPerRule && s.bytes < sampleBytesMax
}

// add accepts a nil Samples.
func (s *Samples) add(r *rule, m *Message) {
	if s == nil || m.Replay || len(m.Payload) > payloadBytesMax {
		return
	}
	s.mu.RLock()
	wanted := s.wants(r, m) || m.Received-s.swept >= sweepInterval.Microseconds()
	s.mu.RUnlock()
	if !wanted {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Received-s.swept >= sweepInterval.Microseconds() {
		s.sweep(m.Received)
	}
	if s.wants(r, m) {
		s.insert(r, m)
	}
}

func (s *Samples) insert(r *rule, m *Message) {
	sample := Message{
		Topic: strings.Clone(m.Topic), Payload: bytes.Clone(m.Payload),
		Client: strings.Clone(m.Client), User: strings.Clone(m.User), Received: m.Received,
	}
	if s.byTopic == nil {
		s.byTopic = map[string]*sampledTopic{}
		s.byRule = map[string]int{}
	}
	t := s.byTopic[m.Topic]
	if t == nil {
		t = &sampledTopic{pattern: r.topic.text}
		s.byTopic[sample.Topic] = t
		s.byRule[t.pattern]++
	}
	s.bytes += sizeOf(&sample)
	t.messages = append(slices.Clone(t.messages), sample)
	for len(t.messages) > samplesPerTopic || len(t.messages) > 1 && s.bytes > sampleBytesMax {
		s.bytes -= sizeOf(&t.messages[0])
		t.messages = t.messages[1:]
	}
}

func (s *Samples) sweep(now int64) {
	s.swept = now
	for topic, t := range s.byTopic {
		if now-t.last() < sampleLife.Microseconds() {
			continue
		}
		for i := range t.messages {
			s.bytes -= sizeOf(&t.messages[i])
		}
		delete(s.byTopic, topic)
		s.byRule[t.pattern]--
	}
	maps.DeleteFunc(s.byRule, func(_ string, topics int) bool { return topics == 0 })
}

// all returns the samples in the order of their receipt, and the patterns of the rules that may have further topics.
func (s *Samples) all() (messages []Message, full map[string]bool) {
	full = map[string]bool{}
	if s == nil {
		return nil, full
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.byTopic {
		messages = append(messages, t.messages...)
	}
	for pattern, topics := range s.byRule {
		full[pattern] = topics >= topicsPerRule || s.bytes >= sampleBytesMax
	}
	slices.SortStableFunc(messages, func(a, b Message) int { return int(a.Received - b.Received) })
	return messages, full
}
