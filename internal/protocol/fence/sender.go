package fence

import (
	"errors"
	"math"
	"sync/atomic"
)

// ErrWithdrawn ends an operation whose sender has been withdrawn. Parts of the operation may have taken effect before.
var ErrWithdrawn = errors.New("the connection has been replaced, or its request has ended")

// Flag is a state of a Sender.
type Flag uint32

// The flags of a sender.
const (
	Withdrawn   Flag = 1 << iota // no further operation may take effect
	Released                     // the connection starts no further operation
	Goodbye                      // the client has sent DISCONNECT, so it will not resend anything
	Confirming                   // a confirmation is on its way to the shard
	WillPending                  // the will of the previous connection has to be published first
	Unsettled                    // the shard knows that operations have outlived the connection
	Awaited                      // the next connection keeps its messages behind the deferred ones
	Unanswered                   // its telemetry no longer waits for the response to its CONNECT
	Holding                      // its node holds QoS 0 messages until that response
)

// Sender is the origin of operations that may be overtaken: an MQTT connection, a will or an HTTP request.
// All methods are safe for concurrent use.
type Sender struct {
	Client string
	// Epoch is that of the session, or 0 until the shard has responded to the CONNECT.
	Epoch atomic.Uint64
	// Confirmed is the number of the latest term in which the session was known to belong to this sender.
	Confirmed atomic.Uint64
	// Next links the senders of one client ID. The owner of that list guards it.
	Next *Sender

	pending  atomic.Int32 // operations without an outcome, plus one until the sender is released
	deferred atomic.Int32 // pending operations that the client already has an acknowledgement for
	flags    atomic.Uint32
}

// NewSender returns the sender of a connection.
func NewSender(client string) *Sender {
	s := &Sender{Client: client}
	s.pending.Store(1)
	return s
}

// Detached returns a sender without a session. It is valid in every term until it is withdrawn.
func Detached() *Sender {
	s := NewSender("")
	s.Confirmed.Store(math.MaxUint64)
	return s
}

// Set sets a flag, and reports whether it was clear before.
func (s *Sender) Set(f Flag) bool { return Flag(s.flags.Or(uint32(f)))&f == 0 }

// Clear clears a flag.
func (s *Sender) Clear(f Flag) { s.flags.And(^uint32(f)) }

// Has reports whether a flag is set. A nil sender has none.
func (s *Sender) Has(f Flag) bool { return s != nil && Flag(s.flags.Load())&f != 0 }

// Begin counts an operation. It returns false if the sender is withdrawn or has ended.
func (s *Sender) Begin() bool {
	for !s.Has(Withdrawn) {
		pending := s.pending.Load()
		if pending == 0 {
			return false
		}
		if s.pending.CompareAndSwap(pending, pending+1) {
			return true
		}
	}
	return false
}

// Extend counts a further part of an operation that has begun and not ended.
func (s *Sender) Extend() { s.pending.Add(1) }

// End ends an operation or a part, and reports whether that has ended the sender.
func (s *Sender) End() bool { return s.pending.Add(-1) == 0 }

// Defer changes the number of pending operations that have been acknowledged.
func (s *Sender) Defer(change int32) { s.deferred.Add(change) }

// Pending returns the number of unacknowledged operations, and of the acknowledged ones that are still on their way.
func (s *Sender) Pending() (unacknowledged, deferred int32) {
	pending := s.pending.Load()
	deferred = s.deferred.Load()
	return pending - deferred, deferred
}
