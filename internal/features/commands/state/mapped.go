package state

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// CodeNoReply and CodeUnconfirmed are the reasons of a command that has ended as Delivered, with and without an acknowledgement.
const (
	CodeNoReply     = "$NO_REPLY"
	CodeUnconfirmed = "$UNCONFIRMED"
)

// namesPrefix begins the only filter of a Take for firmware with its own topics. No client can subscribe to it.
const namesPrefix = "$sluice/names/"

// NamesFilter returns the filter of a Take for the commands with some names. Such firmware cannot recognize a repeat, so it
// gets each command at most once.
func NamesFilter(names []string) string { return namesPrefix + strings.Join(names, "/") }

// names returns nil unless the take has a NamesFilter.
func (t *Take) names() []string {
	if names, ok := strings.CutPrefix(t.Filters[0], namesPrefix); ok {
		return strings.Split(names, "/")
	}
	return nil
}

// selectedBy reports whether a take with these filters and names covers the command.
func (c *Command) selectedBy(filters, names []string) bool {
	if names != nil {
		return c.Name != "" && slices.Contains(names, c.Name)
	}
	return c.Under(filters) != ""
}

// Ended reports whether the status is final. Delivered is final for a device that cannot reply.
func (c *Command) Ended() bool { return c.Status.Ended() || c.Status == Delivered && c.Reported }

// settleMapped ends a command with one of the fates of a mapped delivery.
func (s *State) settleMapped(at device.At, c Command, holder uint64, x Settled) {
	held := c.Status == Sent && c.holder == holder
	if x.Fate == MappedAcknowledged && c.Acknowledged == 0 {
		c.Acknowledged = at.Now
	}
	switch {
	case !held: // it has ended meanwhile, or this is a repeat
		s.put(&c)
	case x.Fate == Unmappable:
		c.Attempts = 0
		c.Sent = 0
		c.Reported = true
		s.end(at, c, Failed, CodeUndeliverable, x.Reason)
	case x.Fate == MappedWritten:
		c.Reported = true
		s.end(at, c, Delivered, CodeUnconfirmed, x.Reason)
	default:
		c.Reported = true
		s.end(at, c, Delivered, CodeNoReply, x.Reason)
	}
}

// ReadFinal returns how many of the Delivered commands in the response to Count have ended.
func ReadFinal(response []byte) int {
	r := wire.NewReader(response)
	for range Statuses {
		r.Uint()
	}
	return int(r.Uint()) // 0 if the response ends before it
}
