package broker

import (
	"github.com/mochi-mqtt/server/v2/packets"
)

// phase is the position of a connection in its life. It only advances.
type phase uint8

const (
	phaseOpen      phase = iota // packets are read
	phaseClosing                // a cause is set, and the reader stops
	phaseFinishing              // the reader has stopped; publishes that the client will not resend are still submitted
	phaseEnded                  // no publish is left, and no pump may start
)

// output says which bytes can still reach the client. It only advances.
type output uint8

const (
	outputOpen   output = iota
	outputMuted         // buffered bytes are written, but no packet may be added
	outputBroken        // the socket has failed or is closed
)

// lifeCycle is the state of a connection. conn.mu guards it.
type lifeCycle struct {
	cause    packets.Code // the first one that was given
	duePlace int32        // position in keepAlives, from 1; its lock guards this field
	phase    phase
	output   output
	parked   bool // no goroutine reads; the poller or the end of the connection starts one
	watched  bool // keepAlives has the connection
}

// close leaves phaseOpen with a cause. It returns false if that has happened before.
func (l *lifeCycle) close(cause packets.Code) bool {
	if l.isClosing() {
		return false
	}
	l.phase = phaseClosing
	l.cause = cause
	return true
}

// finish records that the reader has stopped. It returns true if the connection was still open.
func (l *lifeCycle) finish() (wasOpen bool) {
	wasOpen = !l.isClosing()
	l.phase = max(l.phase, phaseFinishing)
	return wasOpen
}

func (l *lifeCycle) end()         { l.phase = phaseEnded }
func (l *lifeCycle) mute()        { l.output = max(l.output, outputMuted) }
func (l *lifeCycle) breakOutput() { l.output = outputBroken }

// isClosing and isFinishing also hold in all later phases.
func (l *lifeCycle) isClosing() bool   { return l.phase >= phaseClosing }
func (l *lifeCycle) isFinishing() bool { return l.phase >= phaseFinishing }
func (l *lifeCycle) isEnded() bool     { return l.phase == phaseEnded }
func (l *lifeCycle) canSend() bool     { return l.output == outputOpen }
func (l *lifeCycle) isBroken() bool    { return l.output == outputBroken }
