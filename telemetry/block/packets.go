package block

import "github.com/sluice-iot/sluice/telemetry"

// packetFields is the number of integer columns that store a telemetry.Packet.
const packetFields = 7

// packetColumns has one value per field for each message with flagPacket.
type packetColumns [packetFields][]int64

func (c *packetColumns) add(p *telemetry.Packet) {
	fields := [packetFields]int64{
		int64(p.Sender), int64(p.Topic), int64(p.ID), int64(p.Position),
		p.Connection, int64(p.Sequence), int64(p.Acknowledged),
	}
	for i, value := range fields {
		c[i] = append(c[i], value)
	}
}

func (c *packetColumns) at(i int) telemetry.Packet {
	return telemetry.Packet{
		Sender:   uint64(c[0][i]),
		Topic:    uint32(c[1][i]),
		ID:       uint16(c[2][i]),
		Position: uint16(c[3][i]),
		Transmission: telemetry.Transmission{
			Connection:   c[4][i],
			Sequence:     uint32(c[5][i]),
			Acknowledged: uint32(c[6][i]),
		},
	}
}

func (c *packetColumns) reset() {
	for i := range c {
		c[i] = c[i][:0]
	}
}

// appendPackets completes the column of extras.
func (b *Builder) appendPackets(dst []byte) []byte {
	for _, values := range b.packets {
		dst = b.ints(dst, values)
	}
	return dst
}

// readPackets reads the end of the column of extras.
func (b *Block) readPackets(r *reader, count int) {
	for i := range b.packetColumns {
		b.packetColumns[i] = resize(b.packetColumns[i], count)
		r.ints(b.packetColumns[i])
	}
	b.packets = resize(b.packets, count)
	for i := range b.packets {
		b.packets[i] = b.packetColumns.at(i)
		if b.packets[i].ID == 0 {
			r.Fail()
		}
	}
}

// PacketOf returns the MQTT packet of an entry, or nil if it has none.
func (b *Block) PacketOf(e *Entry) *telemetry.Packet {
	if e.packet == 0 {
		return nil
	}
	return &b.packets[e.packet-1]
}
