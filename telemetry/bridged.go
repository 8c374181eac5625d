package telemetry

// Bridged identifies a retained publish of an MQTT bridge, which sends all its retained messages again when it connects.
type Bridged struct {
	Topic   uint64 // hash of the bridge's client ID and the topic
	Payload uint64 // hash of the original payload
	Phase   BridgePhase
}

// BridgePhase is the place of a publish in the connection of a bridge.
type BridgePhase uint8

// The phases. Their numbers are part of the block format.
const (
	BridgeLive   BridgePhase = 0 // published while the bridge was connected
	BridgeQueued BridgePhase = 1 // from the bridge's queue, which has both new messages and replays
	BridgeReplay BridgePhase = 2 // the retained message, which may have changed while the bridge was disconnected
	BridgeCopy   BridgePhase = 3 // a second copy of the replay on this connection
)
