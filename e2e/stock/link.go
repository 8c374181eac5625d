package stock

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
)

// A link cannot decrypt TLS 1.3, so it recognizes the packets of MQTT 3.1.1 by their sizes.
const (
	tlsOverhead = 22 // header, content type and tag of a record
	emptyPacket = 2  // PINGREQ, PINGRESP and DISCONNECT
)

var (
	plainConnack = []byte{0x20, 2}
	tlsAck       = []byte{23, 3, 3, 0, 21} // the header of a record with four bytes
	errDiscarded = errors.New("packet discarded")
)

// link is a relay that can discard a packet and cut its connection. It alternates between the two directions.
type link struct {
	relay.Relay
	pause time.Duration // from the first CONNACK after a loss until the next loss

	mu               sync.Mutex
	lossy            bool
	next             time.Time // zero from a loss until the next CONNACK
	lostUp, lostDown int
}

func (l *link) listen(target string, pause time.Duration) error {
	l.Target = target
	l.pause = pause
	l.Each = func() relay.Send {
		connected := false
		return func(to io.Writer, up bool, b []byte) error {
			if l.discards(&connected, up, b) {
				return errDiscarded
			}
			_, err := to.Write(b)
			return err
		}
	}
	return l.Listen()
}

func (l *link) discards(connected *bool, up bool, b []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !*connected {
		// A subscriber's CONNACK can share its record with queued messages. Its first PUBACK then counts instead.
		*connected = bytes.HasPrefix(b, plainConnack) || bytes.Contains(b, tlsAck)
		if *connected && l.next.IsZero() {
			l.next = time.Now().Add(l.pause)
		}
		return false
	}
	due := l.lossy && !l.next.IsZero() && !time.Now().Before(l.next)
	empty := len(b) == emptyPacket || len(b) == emptyPacket+tlsOverhead
	wantUp := l.lostUp == l.lostDown
	if !due || empty || up != wantUp {
		return false
	}
	l.next = time.Time{}
	if up {
		l.lostUp++
	} else {
		l.lostDown++
	}
	return true
}

func (l *link) setLossy(lossy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lossy = lossy
}

func (l *link) losses() (up, down int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostUp, l.lostDown
}
