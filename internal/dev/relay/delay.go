package relay

import (
	"bytes"
	"io"
	"time"
)

// delayedWritesMax bounds the writes in transit; further ones block.
const delayedWritesMax = 1024

// delayLine forwards each write after a delay. The delays of consecutive writes overlap, as on a long cable.
type delayLine struct {
	delay  time.Duration
	writes chan delayedWrite
	done   chan struct{}
}

type delayedWrite struct {
	due  time.Time
	data []byte
}

func newDelayLine(to io.Writer, delay time.Duration) *delayLine {
	l := &delayLine{delay: delay, writes: make(chan delayedWrite, delayedWritesMax), done: make(chan struct{})}
	go func() {
		defer close(l.done)
		timer := newPreciseTimer()
		defer timer.close()
		for w := range l.writes {
			timer.sleepUntil(w.due)
			if _, err := to.Write(w.data); err != nil {
				return
			}
		}
	}()
	return l
}

func (l *delayLine) Write(b []byte) (int, error) {
	select {
	case l.writes <- delayedWrite{due: time.Now().Add(l.delay), data: bytes.Clone(b)}:
		return len(b), nil
	case <-l.done:
		return 0, io.ErrClosedPipe
	}
}

// close waits for the writes in transit.
func (l *delayLine) close() {
	close(l.writes)
	<-l.done
}
