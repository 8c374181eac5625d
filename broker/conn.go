package broker

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// conn is the connection of one client.
//
// Three kinds of goroutine use it. The reader handles packets; there is at most one, and none while the connection is parked.
// The pump acknowledges publishes, submits waiting ones and writes; there is at most one, and only while it has work. Other
// goroutines report results and deliver messages. mu is never held across I/O or a call out of the broker.
type conn struct {
	net.Conn
	login
	negotiated
	sessionBinding
	b       *Broker
	opened  int64                           // microseconds since the epoch
	replays atomic.Pointer[bridge.Detector] // nil unless the client is a bridge; set by the reader
	reader  reader

	mu      sync.Mutex // guards the following fields
	changed sync.Cond  // signals room in the waiting list, the end of a write or of the pump, and a new phase
	life    lifeCycle
	in      inbound
	ids     packetIDs
	out     outbound
}

// negotiated has the results of CONNECT. Only expiry changes afterwards, by DISCONNECT.
type negotiated struct {
	client          string
	keepAlive       time.Duration
	expiry          time.Duration
	packetMax       uint32 // the largest packet that the client accepts; 0 is no limit
	sendWindow      uint16 // the client's receive maximum
	aliasMax        uint16 // the client's topic alias maximum
	version         byte   // 3, 4 or 5
	clean           bool
	bridge          bool // the client is a broker: its own messages are not returned, and retain flags are kept
	assigned        bool // the broker has chosen the client ID
	problemInfo     bool // the client accepts reason strings
	expiryCapped    bool // expiry is less than the client requested
	keepAliveCapped bool // keepAlive is the server's
}

// sessionBinding connects a connection with its session. The reader owns it; while the connection is early, the gate guards it.
type sessionBinding struct {
	ref       session.Ref        // of the session in its shard
	resumed   *session.Connected // the shard's response, until the session is established
	sender    *fence.Sender      // nil without Config.Fencing; constant after CONNECT
	session   *live              // set when the session is established
	will      *session.Message   // until the shard has it
	willDelay uint32             // in seconds
	gated     bool               // the reader holds the gate of the client ID
	early     bool               // admitted before the shard responded
	goodbye   bool               // the client has sent a normal DISCONNECT, which discards the will
	left      bool               // the session knows that the connection has ended
}

func newConn(b *Broker, nc net.Conn) *conn {
	c := &conn{Conn: nc, b: b, opened: clock.Micros(time.Now()), login: login{rights: everything{}}}
	c.changed.L = &c.mu
	return c
}

// fail closes the connection. Only the first cause counts. The reader stops, buffered bytes are written, and an MQTT 5 client
// gets a DISCONNECT.
func (c *conn) fail(cause packets.Code) {
	c.mu.Lock()
	c.failLocked(cause)
	c.mu.Unlock()
}

func (c *conn) failLocked(cause packets.Code) {
	if !c.life.close(cause) {
		return
	}
	c.traceEnd(cause)
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // wakes a reader; an error means that it is awake
	c.wakeLocked()
	_ = c.Conn.SetWriteDeadline(time.Now().Add(closeTimeout)) // the last bytes; a write under way is cut short too
	c.changed.Broadcast()
}

// send appends one packet to the buffer. It never blocks, and closes a client with twice its allowance of unread bytes.
func (c *conn) send(p []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.life.canSend() {
		return net.ErrClosed
	}
	c.out.buffer = append(c.out.buffer, p...)
	if len(c.out.buffer) > 2*c.b.cfg.OutBytesMax+c.out.borrowed { // payloads have bounds of their own
		c.failLocked(codeSlow)
	}
	c.startPumpLocked()
	return nil
}

var codeSlow = packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: "too many unread bytes"}
