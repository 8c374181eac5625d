package obs

// The keys that a thing has everywhere: in logs, as a label of metrics, as an attribute of spans, and as a tag of error reports.
// TestOneKeyForOneThing keeps other spellings out.
const (
	KeyNode     = "node" // that speaks; another one is a peer or a member
	KeyZone     = "zone" // of that node
	KeyPeer     = "peer"
	KeyShard    = "shard"
	KeyIndex    = "index" // in a raft log
	KeyDevice   = "device"
	KeyClient   = "client" // of MQTT
	KeyTopic    = "topic"
	KeyVia      = "via"
	KeyMessages = "messages"
	KeyRoute    = "route" // of HTTP
	KeyOutcome  = "outcome"
	KeyReason   = "reason"
	KeyTrace    = "trace_id"
	KeySpan     = "span_id"
)

// Keys are all of them.
var Keys = []string{KeyNode, KeyZone, KeyPeer, KeyShard, KeyIndex, KeyDevice, KeyClient, KeyTopic, KeyVia, KeyMessages, KeyRoute, KeyOutcome, KeyReason, KeyTrace, KeySpan}
