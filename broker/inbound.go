package broker

import (
	"container/list"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/resend"
)

// inbound has the publishes of a client, from their receipt to their acknowledgement. conn.mu guards it.
//
// A publish is in waiting until it is admitted, and then in active until it is acknowledged. Both keep the order of receipt.
// waitingBytes is the size of waiting. All publishes of active before unrouted are being routed or have been.
type inbound struct {
	waiting      publishList
	waitingBytes int64
	active       publishList
	unrouted     *publish // may be nil

	grant          int64           // bytes of telemetry that may pass other waiting connections
	budgetPlace    *list.Element   // in the queues of the budget, whose lock guards this field
	forwardedBytes int64           // of active publishes that are forwardOnly
	deadline       *time.Timer     // of the oldest publish
	pace           *pace           // nil until a subscriber slows the client down
	rate           *sendRate       // nil until rateLocked is called
	tracker        *resend.Tracker // nil before the first publish of QoS 1 or 2

	submitting    bool // the pump is submitting publishes, which newer ones must not overtake
	awaitsBudget  bool
	deadlineArmed bool
	retryArmed    bool // a timer will try the first waiting publish again
	hasMapped     bool // active has had a publish with mustDeliver
	restrained    bool // the first waiting publish waits for a limit or for room in the log
	watched       bool // a timer looks for the departure of the client
	departed      bool // the client has gone, but some of its packets are unread
	stalled       bool // a request will not be acknowledged; requests.mu guards this field
}

func (in *inbound) len() int { return in.active.n + in.waiting.n }

// oldest returns nil if there is no publish.
func (in *inbound) oldest() *publish {
	if in.active.first != nil {
		return in.active.first
	}
	return in.waiting.first
}

func (in *inbound) pushWaiting(p *publish) {
	in.waiting.push(p)
	in.waitingBytes += p.bytes
}

func (in *inbound) popWaiting() *publish {
	p := in.waiting.pop()
	in.waitingBytes -= p.bytes
	return p
}

func (in *inbound) pushActive(p *publish) {
	p.state = publishSubmitted
	in.active.push(p)
	in.hasMapped = in.hasMapped || p.mustDeliver
	if in.unrouted == nil {
		in.unrouted = p
	}
}

func (in *inbound) popActive() *publish {
	p := in.active.first
	if in.unrouted == p {
		in.unrouted = p.next
	}
	return in.active.pop()
}

// takeRoutable appends the committed publishes that must reach subscribers or the shard of the session before their
// acknowledgement. It stops at the first uncommitted one, to keep the order. The others can be acknowledged at once.
func (in *inbound) takeRoutable(list []*publish) []*publish {
	for p := in.unrouted; p != nil && p.state == publishCommitted; p = p.next {
		in.unrouted = p.next
		if p.needsRouting() || p.needsRelease() {
			p.state = publishRouting
			list = append(list, p)
		} else {
			p.state = publishRouted
		}
	}
	return list
}

// publishList is a first-in first-out list of publishes.
type publishList struct {
	first, last *publish
	n           int
}

func (l *publishList) push(p *publish) {
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	l.last = p
	l.n++
}

func (l *publishList) pop() *publish {
	p := l.first
	if l.first = p.next; l.first == nil {
		l.last = nil
	}
	p.next = nil
	l.n--
	return p
}
