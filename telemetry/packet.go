package telemetry

// Transmission is the position of an MQTT publish in its connection. The zero value means that the position is unknown.
type Transmission struct {
	Connection   int64  // start of the connection, in microseconds since the epoch
	Sequence     uint32 // counts the publishes of the connection from 1, and wraps
	Acknowledged uint32 // the client has received the acknowledgements up to this Sequence
}

// Packet identifies the MQTT packet that carried a message with a DupKey. Clients reuse packet IDs, so the key alone
// cannot distinguish a resend from an equal new message.
type Packet struct {
	Transmission
	Sender   uint64 // hash of the client ID
	Topic    uint32 // hash of the topic
	ID       uint16 // 0 means that the message has no Packet
	Position uint16 // of the message in its publish
}

// ShardMask is a set of shards. In a cluster with more than 64, each bit stands for several.
type ShardMask uint64

// MaskOf returns the smallest ShardMask that includes a shard.
func MaskOf(id ShardID) ShardMask { return 1 << (id % 64) }
