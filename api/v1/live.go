package v1

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// HotDevicesMax is how many of the devices that send most can be asked for.
	HotDevicesMax = 100
)

// Traffic is the telemetry of the last seconds, over MQTT and HTTP, as the nodes count it that have taken it from clients.
type Traffic struct {
	Messages    float64  `json:"messages_per_second" doc:"acknowledged messages, including duplicates and quarantined messages"`
	Duplicate   float64  `json:"duplicate_per_second"`
	Quarantined float64  `json:"quarantined_per_second"`
	Failed      float64  `json:"failed_per_second" doc:"messages not acknowledged because a shard did not respond"`
	Waiting     int      `json:"waiting_messages" doc:"messages awaiting acknowledgement"`
	Latency     *Latency `json:"ack_latency,omitempty" doc:"absent if there were no messages"`
}

// Latency is the time from taking a message until it is on disk in a quorum.
type Latency struct {
	P50 float64 `json:"p50_seconds"`
	P99 float64 `json:"p99_seconds"`
	Max float64 `json:"max_seconds"`
}

// Live answers GET /api/v1/live.
type Live struct {
	Time      Time             `json:"time"`
	ClusterID string           `json:"cluster_id" doc:"empty until the cluster is initialised"`
	Node      telemetry.NodeID `json:"node" doc:"node that served the request"`
	Window    float64          `json:"window_seconds" doc:"time window for rates and latencies"`
	Traffic
	Clients         int      `json:"clients" doc:"MQTT connections"`
	OpenAnomalies   int      `json:"open_anomalies" doc:"open anomalies in shards that have a leader"`
	BacklogBytes    int64    `json:"backlog_bytes" doc:"log bytes not yet flushed to the store, counting one replica per shard"`
	BacklogMessages uint64   `json:"backlog_messages"`
	HoursLeft       *float64 `json:"hours_left,omitempty" doc:"estimated hours until the first node rejects writes; absent if no backlog is growing"`
	Partial         bool     `json:"partial,omitempty" doc:"at least one node is missing from the totals; see its error"`
	Alarms          []string `json:"alarms,omitempty" doc:"same as in /api/v1/status"`
	AlarmDetails    []Alarm  `json:"alarm_details,omitempty" doc:"same as in /api/v1/status"`
	Notices         []string `json:"notices,omitempty" doc:"same as in /api/v1/status"`

	Nodes   []LiveNode  `json:"nodes" nullable:"false"`
	Shards  []LiveShard `json:"shards" nullable:"false"`
	Devices []HotDevice `json:"hottest_devices" nullable:"false" doc:"busiest devices first"`

	BusiestClients   []BusyClient  `json:"busiest_clients,omitempty" doc:"the leaders in messages, readings, bytes and connections: the first of each measure, then the second, and so on"`
	BusiestAddresses []BusyAddress `json:"busiest_addresses,omitempty" doc:"addresses with the most connection attempts first"`
}

// LiveNode is a node with the traffic of its own clients.
type LiveNode struct {
	ID       telemetry.NodeID `json:"id"`
	Zone     telemetry.Zone   `json:"zone"`
	State    string           `json:"state" enum:"alive,suspect,dead,draining"`
	HTTP     string           `json:"http"`
	Leads    int              `json:"leads" doc:"shards"`
	Replicas int              `json:"replicas"`
	Clients  int              `json:"clients" doc:"MQTT connections"`
	Refused  uint64           `json:"refused_total" doc:"messages rejected since the node started"`
	Traffic
	Backlog *fill.State `json:"backlog,omitempty"`
	Error   string      `json:"error,omitempty" doc:"reason the node's traffic is unknown"`
}

// LiveShard is a shard with the traffic that all nodes send to it.
type LiveShard struct {
	ID     telemetry.ShardID `json:"id"`
	Leader telemetry.NodeID  `json:"leader" doc:"empty if the shard has no leader"`
	Traffic
	Lag          uint64 `json:"lag" doc:"committed entries that the leader has not applied"`
	BacklogBytes int64  `json:"backlog_bytes"`
}

// HotDevice is one of the devices that send most.
type HotDevice struct {
	ID       string            `json:"id"`
	Shard    telemetry.ShardID `json:"shard"`
	Node     telemetry.NodeID  `json:"node" doc:"node that receives most of the device's messages"`
	Messages float64           `json:"messages_per_second" doc:"may be underestimated for a device with near-average traffic in a large fleet"`
}

// BusyClient is one of the clients that send or connect most. In a large fleet, the rates of an average client may be too low.
type BusyClient struct {
	ID          string  `json:"id"`
	Login       string  `json:"login,omitempty" doc:"identity that the client has proven"`
	Gateway     string  `json:"gateway,omitempty" doc:"a gateway on whose topic the client publishes"`
	Address     string  `json:"address,omitempty"`
	Messages    float64 `json:"messages_per_second" doc:"on any topic; each element of a telemetry array counts"`
	Readings    float64 `json:"readings_per_second"`
	Bytes       float64 `json:"bytes_per_second" doc:"of payloads"`
	Connections float64 `json:"connections_per_second" doc:"attempts, including refused ones"`
}

// BusyAddress is one of the addresses that connect most, under any client IDs.
type BusyAddress struct {
	Address     string  `json:"address"`
	Connections float64 `json:"connections_per_second" doc:"attempts, including refused ones"`
}

// ClientMeasures returns the names of the measures by which clients are ranked.
func ClientMeasures() []string { return []string{"messages", "readings", "bytes", "connections"} }

// Rate returns one of the ClientMeasures, or 0 for another name.
func (c *BusyClient) Rate(measure string) float64 {
	switch measure {
	case "messages":
		return c.Messages
	case "readings":
		return c.Readings
	case "bytes":
		return c.Bytes
	case "connections":
		return c.Connections
	}
	return 0
}

// ClientsBy returns the busiest clients in the order of one of the ClientMeasures. Any other name keeps their order.
func (l *Live) ClientsBy(measure string) []BusyClient {
	return slices.SortedStableFunc(slices.Values(l.BusiestClients), func(a, b BusyClient) int {
		return cmp.Compare(b.Rate(measure), a.Rate(measure))
	})
}
