package broker

import (
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	lossFirst = time.Second // from the first loss to its line in the log: most come together
	lossEvery = time.Minute // between two lines about a client
	lossesMax = 10_000      // clients that are remembered, and new ones in a minute
	linesMax  = 20          // in a minute: a fleet that is away fills all its queues
)

// What helps against losses.
const (
	helpQueue = "make the client read faster or subscribe to fewer topics, or raise mqtt.sessions.queue_mib_max or queue_messages_max"
	helpQoS0  = "make the client read faster or subscribe to fewer topics, or use QoS 1, which has a larger queue"
)

// losses counts the messages that clients lose because they take them too slowly, and names
// the clients in the log.
type losses struct {
	log *slog.Logger

	mu       sync.Mutex
	byClient map[string]*loss
	begun    time.Time // when byClient was empty
	minute   time.Time // when the present one began
	lines    int       // in it
}

type loss struct {
	all, told   uint64
	topic, help string    // of the last one
	at          time.Time // of the last line
	due         bool      // another one is about to come
}

func (l *losses) add(client, topic, help string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.byClient[client]
	if x == nil {
		if now := time.Now(); l.byClient == nil || len(l.byClient) >= lossesMax && now.Sub(l.begun) > lossEvery {
			l.byClient, l.begun = map[string]*loss{}, now
		} else if len(l.byClient) >= lossesMax {
			return // one message may be lost by a million clients that are away
		}
		x = &loss{}
		l.byClient[client] = x
	}
	x.all++
	if !x.due {
		x.due, x.topic, x.help = true, strings.Clone(topic), help
		time.AfterFunc(max(lossFirst, time.Until(x.at.Add(lossEvery))), func() { l.tell(client, x) })
	}
}

func (l *losses) tell(client string, x *loss) {
	l.mu.Lock()
	dropped := x.all - x.told
	x.told, x.at, x.due = x.all, time.Now(), false
	topic, help := x.topic, x.help
	if x.at.Sub(l.minute) >= lossEvery {
		l.minute, l.lines = x.at, 0
	}
	l.lines++
	lines := l.lines
	l.mu.Unlock()
	switch {
	case lines <= linesMax:
		l.log.Warn("client queue is full, messages dropped", "client", client, "dropped", dropped, "topic", topic, "help", help)
	case lines == linesMax+1:
		l.log.Warn("messages dropped for further clients, too many to log individually this minute")
	}
}

// Lost is how many messages a client has lost, as far as this node knows.
func (b *Broker) Lost(client string) uint64 {
	b.losses.mu.Lock()
	defer b.losses.mu.Unlock()
	if x := b.losses.byClient[client]; x != nil {
		return x.all
	}
	return 0
}

// Dropped takes note of a message that had no room in a client's queue in its shard.
func (b *Broker) Dropped(client, topic string) { b.losses.add(client, topic, helpQueue) }
