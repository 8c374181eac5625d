package awsiot

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	unservedMax = 20        // kinds of topics that are remembered
	unservedFor = time.Hour // since a message was last published on one
)

// unserved remembers on which topics devices publish although nothing serves them. A client of MQTT 3.1.1 cannot be told:
// it believes that its message has arrived.
type unserved struct {
	mu    sync.Mutex
	kinds map[string]*topicKind
}

// topicKind is topics that differ in the name of their thing.
type topicKind struct {
	messages uint64
	example  string
	last     time.Time
}

func (u *unserved) add(topic string, now time.Time) {
	levels := strings.SplitN(topic, "/", 4)
	if len(levels) == 4 && levels[1] == "things" {
		levels[2] = "{thing}"
	}
	name := strings.Join(levels, "/")
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.kinds == nil {
		u.kinds = map[string]*topicKind{}
	}
	k := u.kinds[name]
	if k == nil {
		if len(u.kinds) == unservedMax {
			return
		}
		k = &topicKind{example: strings.Clone(topic)} // the packet's string pins the packet
		u.kinds[strings.Clone(name)] = k
	}
	k.messages++
	k.last = now
}

// Troubles tells operators of messages that go nowhere.
func (s *Service) Troubles(now time.Time) (out []string) {
	s.unserved.mu.Lock()
	defer s.unserved.mu.Unlock()
	for name, k := range s.unserved.kinds {
		if now.Sub(k.last) > unservedFor {
			delete(s.unserved.kinds, name)
			continue
		}
		out = append(out, fmt.Sprintf("%d device messages on %s were not handled, for example %s: Sluice does not implement this AWS IoT Core topic", k.messages, name, k.example))
	}
	slices.Sort(out)
	return out
}
