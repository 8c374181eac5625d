package broker

import (
	"errors"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
)

// Uplink is implemented by the Rights of a client on a metered link. Such a client gets no TCP keep-alive probes, and
// rate limits delay its publishes instead of refusing them.
type Uplink interface {
	// Heard is called when packets arrive, including pings. It does not block.
	Heard()
	// Refused is called when the broker refuses a publish, before it serves a later one. It does not block.
	Refused(topic string)
}

// appendUplinkProperties adds the CONNACK properties that only an Uplink gets.
func (c *conn) appendUplinkProperties(props []byte) []byte {
	if _, ok := c.rights.(Uplink); !ok {
		return props
	}
	props = append(props, packets.PropUser)
	props = appendString(props, edgeprop.Mapped)
	return appendString(props, "")
}

// takeMappedMark removes edgeprop.Mapped from the publish of an Uplink, and reports whether it was present.
func (c *conn) takeMappedMark(props *packets.Properties) bool {
	i := slices.Index(props.User, packets.UserProperty{Key: edgeprop.Mapped})
	if i < 0 {
		return false
	}
	if _, ok := c.rights.(Uplink); !ok {
		return false
	}
	props.User = slices.Delete(props.User, i, i+1)
	return true
}

// Rights returns the value that the Authorizer opened for the connection. It may carry state of that connection.
func (r *Request) Rights() Rights { return r.publish.conn.rights }

// Disconnect closes the connection of a client that Hears. Like Send, it may be called after Serve has returned.
func (r *Request) Disconnect(why *Refusal) { r.publish.conn.fail(why.code()) }

// Defer lets the next request start before this one is complete. Serve must then return nil, and the acknowledgement
// waits for one call of done, which does not block. Its errors are as those of Serve. Defer requires a client that Hears.
func (r *Request) Defer() (done func(error)) {
	p := r.publish
	p.deferred = true
	return func(err error) {
		if refusal, ok := errors.AsType[*Refusal](err); ok {
			p.refusal, err = refusal.code(), nil
		}
		if err == nil {
			p.conn.progressed()
		}
		p.forwarded(err)
	}
}
