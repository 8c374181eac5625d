// Package edgeprop names the MQTT user properties of the edge protocol, which are all that the broker needs to know of it.
package edgeprop

// Mapped on a PUBLISH says that the agent has applied its mappings, so that the message is for subscribers only.
// On a CONNACK, it says that the node honors the property. Its value is empty.
const Mapped = "sluice-mapped"
