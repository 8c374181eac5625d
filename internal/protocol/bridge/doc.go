// Package bridge distinguishes the retained messages that an MQTT bridge replays from new messages with the same payload.
//
// MQTT does not mark a replay. Mosquitto adds all its retained messages to the bridge's queue at every attempt to connect,
// and once more after the CONNACK. It assigns packet IDs when it queues a message, so a connection looks like this:
//
//	ID 11      PUBLISH $SYS/broker/connection/NAME/state
//	ID 12      SUBSCRIBE or UNSUBSCRIBE, for each bridged filter
//	ID 5-7     the queue: messages of the outage, and the replays of failed attempts
//	ID 13-15   the replay, with each topic once
//	ID 8-10    the replay of this attempt, if the other one has overtaken it
//	ID 16-     live messages
//
// A [Detector] assigns these phases to the publishes of a connection. A [History] outlives connections, and decides from the phase
// and the previous payload whether a message is new. A message that either of them knows nothing about is stored.
package bridge
