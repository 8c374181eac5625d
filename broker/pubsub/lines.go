package pubsub

import (
	"sync"
	"sync/atomic"
)

// lines keep the publishes on one topic in their order [MQTT-4.6.0-6], though one has to
// go into a log and the next has not, or into other logs. They do not wait for each
// other's commits: those that go into the same logs are in order there. Only what comes
// behind a message that is to be retained waits until that one is in its log.
type lines struct {
	turns   atomic.Int64 // in all lines: usually there are none, and nobody looks further
	mu      sync.Mutex
	byTopic map[string]*line
}

type line struct {
	turns   []*turn // in order; those before done have ended
	running bool    // somebody calls their functions, one after the other
}

// turn is one publish from its routing until its subscribers have it.
type turn struct {
	start   func() // nil once it was called
	end     func() // what is left to do when everything before it has ended
	retains bool   // and is not in the log of its topic yet
}

// free reports whether nothing is under way on a topic.
func (l *lines) free(topic string) bool {
	if l.turns.Load() == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byTopic[topic] == nil
}

// enter lets t start as soon as it may.
func (l *lines) enter(topic string, t *turn) {
	l.turns.Add(1)
	l.change(topic, func(at *line) { at.turns = append(at.turns, t) })
}

// kept says that the message of t is in the log of its topic.
func (l *lines) kept(topic string, t *turn) { l.change(topic, func(*line) { t.retains = false }) }

// leave ends t, with end as soon as those before it have ended.
func (l *lines) leave(topic string, t *turn, end func()) {
	l.change(topic, func(*line) { t.end, t.retains = end, false })
}

// change changes a line and calls what may be called then, unless somebody is at it, who
// goes on with it.
func (l *lines) change(topic string, f func(*line)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.byTopic[topic]
	if at == nil {
		if l.byTopic == nil {
			l.byTopic = map[string]*line{}
		}
		at = &line{}
		l.byTopic[topic] = at
	}
	f(at)
	if at.running {
		return
	}
	at.running = true
	for {
		next, ends := at.next()
		if next == nil {
			break
		}
		l.mu.Unlock()
		next()
		if ends {
			l.turns.Add(-1)
		}
		l.mu.Lock()
	}
	at.running = false
	if len(at.turns) == 0 {
		delete(l.byTopic, topic)
	}
}

// next is the function whose turn it is, nil for none.
func (at *line) next() (f func(), ends bool) {
	if len(at.turns) > 0 && at.turns[0].end != nil {
		f = at.turns[0].end
		at.turns[0] = nil
		at.turns = at.turns[1:]
		return f, true
	}
	keeping := false
	for _, t := range at.turns {
		if t.start != nil {
			if keeping && !t.retains {
				return nil, false
			}
			f, t.start = t.start, nil
			return f, false
		}
		keeping = keeping || t.retains
	}
	return nil, false
}
