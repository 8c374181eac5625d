package broker

import "github.com/mochi-mqtt/server/v2/packets"

// oversize is a PUBLISH longer than packets may be. A client of MQTT 3.1.1 is not told how long they
// may be, and would send the same one after every connect. So the packet is read to its end in
// bounded memory, and refused like one with a payload over the limit.
type oversize struct {
	first byte
	head  []byte // as much of the body as other packets may have
	left  int    // bytes that have still to come
}

// skim takes what has arrived of the packet, and handles its head when all of it has.
func (c *conn) skim(in []byte) (used int, err error) {
	o := c.reader.oversize
	used = min(len(in), o.left)
	o.left -= used
	o.head = append(o.head, in[:min(used, int(c.b.cfg.PacketBytesMax)-len(o.head))]...)
	if o.left > 0 {
		return used, nil
	}
	var pk packets.Packet
	if err := c.decode(&pk, o.first, o.head); err != nil {
		return used, err
	}
	if c.handlePublish(&pk) == refuse {
		return used, errEnding
	}
	c.reader.oversize = nil
	return used, nil
}
