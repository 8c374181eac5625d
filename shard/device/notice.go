package device

// A Notice is a message that an entry of the log brings about, such as the delta of a shadow. It has QoS 1 and is not
// retained.
type Notice struct {
	Topic   string
	Payload []byte // nobody writes to it afterwards
	To      string // the one client id that gets it, if it has subscribed; "": every subscriber
	Expires int64  // microseconds; 0 is never
	Props   []byte // of MQTT 5, as they are on the wire
}

// Notify is how a component sends notices, from Apply, Tick or Forget, and never before it returns an error. Subscribers on all
// nodes get those of a shard in the order of the calls, whatever their topics, and once, also if the leader dies.
// Durable sessions have them queued: those of the shard by the entry itself. Everybody else may miss the last ones if all
// replicas stop at once, or the leader restarts and leads again. An entry may bring about a million at most.
type Notify func(at At, n Notice)
