package edgeproto

import "github.com/sluice-iot/sluice/telemetry"

// Version of the protocol. An agent sends it in each Status.
const Version = 1

// The topics name no site, because the credential of the connection identifies it. The agent publishes with QoS 1, and
// a positive PUBACK means that the request is durable.
const (
	TopicPrefix = "$sluice/edge/"
	TopicStatus = TopicPrefix + "status" // a Status: the first request of a connection, repeated after a change
	TopicReply  = TopicPrefix + "reply"  // a Reply to each Status, sent before its PUBACK and without a subscription
	TopicBatch  = TopicPrefix + "batch"  // one frame of a batch
	TopicAlert  = TopicPrefix + "alert"  // an Alert
	TopicTrust  = TopicPrefix + "trust"  // the CAs of the nodes as PEM, during a rotation; an empty publish asks for them
)

// Status is an agent's report about itself. Times are in microseconds since the epoch.
type Status struct {
	Protocol int    `json:"protocol"`
	Version  string `json:"version"`
	Platform string `json:"platform"`
	// Instance is random for each process. Two instances that alternate are clones of one site.
	Instance string `json:"instance"`

	Backlog       uint64 `json:"backlog"` // messages that the cluster has not acknowledged; batches update it
	QueueBytes    int64  `json:"queue_bytes,omitempty"`
	QueueBytesMax int64  `json:"queue_bytes_max"`
	KeptBytes     int64  `json:"kept_bytes,omitempty"` // of delivered batches, which are not part of QueueBytes
	// Mark is the position up to which the agent's batches are delivered. Only the agent decodes it.
	Mark []byte `json:"mark,omitempty"`

	Dropped  uint64   `json:"dropped,omitempty"`  // messages, since the queue was created
	Damaged  uint64   `json:"damaged,omitempty"`  // records, likewise
	Losses   []Loss   `json:"losses,omitempty"`   // the latest LossesMax, oldest first
	Problems []string `json:"problems,omitempty"` // current faults, such as an unreachable Modbus server
}

// LossesMax limits Status.Losses.
const LossesMax = 16

// The reasons of a Loss.
const (
	LossDropped = "dropped" // the queue was full
	LossDamaged = "damaged" // a record could not be read
	LossRefused = "refused" // the cluster refused an alert or a forwarded publish
	// LossRolledBack is an upper bound of the data that the cluster has lost and the agent no longer keeps.
	LossRolledBack = "rolled_back"
)

// Loss describes acknowledged data that will not reach the cluster. The latest one may still grow.
type Loss struct {
	Number   uint64 `json:"number"` // counts from 1
	Reason   string `json:"reason"`
	Records  uint64 `json:"records"`
	Messages uint64 `json:"messages,omitempty"` // 0 if unknown
	From     int64  `json:"from,omitempty"`     // the agent received the data from this time; 0 if unknown
	To       int64  `json:"to,omitempty"`
	Detail   string `json:"detail,omitempty"`
}

// Reply answers a Status.
type Reply struct {
	Time int64 `json:"time"` // of the cluster when the reply was sent, in microseconds since the epoch
	// Receipt answers Status.Mark, from feature level 15.
	Receipt *Receipt `json:"receipt,omitempty"`
}

// Receipt tells an agent which of its batches the cluster has. It is empty if a shard is unavailable.
type Receipt struct {
	// Stored is set if the mark has become the site's checkpoint. The other fields are then empty.
	Stored bool `json:"stored,omitempty"`

	Destination
	// Mark is that of the latest checkpoint which all shards contain, if there is one.
	Mark []byte `json:"mark,omitempty"`
	// Changed is set unless the shards certainly have the later batches too.
	Changed bool `json:"changed,omitempty"`
}

// Destination identifies the receiver of an agent's batches.
type Destination struct {
	Cluster string `json:"cluster,omitempty"`
	Site    string `json:"site,omitempty"`
	Created int64  `json:"created,omitempty"` // the time at which the site was created
}

// Alert is the latest state of an anomaly that an agent has found. Sending it again changes nothing.
type Alert struct {
	Anomaly telemetry.Anomaly `json:"anomaly"`
	// Past is set if the alert was delayed by an outage.
	Past bool `json:"past,omitempty"`
	// Cleared is set if the anomaly closed because its rule's condition ended, so that the rule's action is due.
	Cleared bool `json:"cleared,omitempty"`
	// Announced is set if the opening was delivered earlier. A cluster that has lost it does not notify or act on it again.
	Announced bool `json:"announced,omitempty"`

	// Inventory is set if this is no alert, but the list of all that were Open at the time Anomaly.Opened. The cluster
	// closes the site's other alerts.
	Inventory bool     `json:"inventory,omitempty"`
	Open      []string `json:"open,omitempty"`
}
