package v1

// ConnectorDirection tells sinks from sources.
type ConnectorDirection string

// A sink writes the feed to another system. A source reads telemetry from one.
const (
	ConnectorSink   ConnectorDirection = "sink"
	ConnectorSource ConnectorDirection = "source"
)

// The types of connectors.
const (
	ConnectorKafka = "kafka"
	ConnectorNATS  = "nats"
	ConnectorMQTT  = "mqtt" // sources only
)

// The states of a connector.
const (
	ConnectorStarting = "starting"
	ConnectorRunning  = "running"
	ConnectorFailing  = "failing"
)

// ConnectorConfig defines a sink or source.
type ConnectorConfig struct {
	Type    string   `json:"type" enum:"kafka,nats,mqtt"`
	Servers []string `json:"servers" nullable:"false" doc:"HOST:PORT of Kafka brokers, NATS servers or MQTT brokers"`

	Topic   string `json:"topic,omitempty" doc:"Kafka topic"`
	Stream  string `json:"stream,omitempty" doc:"JetStream stream"`
	Subject string `json:"subject,omitempty" doc:"NATS: a sink publishes on SUBJECT.DEVICE; a source reads only subjects that match this filter"`
	Domain  string `json:"domain,omitempty" doc:"JetStream domain of the stream"`

	Filters []string `json:"filters,omitempty" doc:"MQTT sources: topic filters that do not overlap; the default is #"`

	Compression string `json:"compression,omitempty" enum:"none,gzip,snappy,lz4,zstd" doc:"Kafka sinks; the default is snappy"`

	From         string `json:"from,omitempty" example:"now" doc:"where a new connector starts: earliest (the default), now or, for a source, an RFC 3339 time"`
	Group        string `json:"group,omitempty" doc:"sources: Kafka consumer group, JetStream durable consumer or MQTT client ID; the default is sluice-NAME"`
	MappingTopic string `json:"mapping_topic,omitempty" doc:"sources: template of the topic that mappings see, with {topic} and {key}"`

	TLS  bool   `json:"tls,omitempty" doc:"implied by ca and cert"`
	CA   string `json:"ca,omitempty" doc:"PEM certificates to trust instead of the system's"`
	Cert string `json:"cert,omitempty" doc:"PEM client certificate"`
	SASL string `json:"sasl,omitempty" enum:"plain,scram-sha-256,scram-sha-512,oauthbearer,aws-msk-iam" doc:"Kafka SASL mechanism"`
	User string `json:"user,omitempty" doc:"user name, OAuth client ID or AWS access key ID"`

	OAuthURL        string            `json:"oauth_url,omitempty" doc:"token endpoint for the client credentials grant"`
	OAuthScope      string            `json:"oauth_scope,omitempty" doc:"scopes, separated by spaces"`
	OAuthExtensions map[string]string `json:"oauth_extensions,omitempty" doc:"SASL extensions, such as logicalCluster"`

	Key         string `json:"key,omitempty" writeOnly:"true" doc:"PEM private key of cert"`
	Password    string `json:"password,omitempty" writeOnly:"true"`
	Token       string `json:"token,omitempty" writeOnly:"true" doc:"NATS token, OAuth bearer token or AWS session token"`
	Credentials string `json:"credentials,omitempty" writeOnly:"true" doc:"contents of a NATS credentials file (JWT and NKey seed)"`
}

// ConnectorStatus is what the node that runs a connector reports. Counts start at zero when the connector is changed or moves.
type ConnectorStatus struct {
	State       string `json:"state" enum:"starting,running,failing"`
	Node        string `json:"node,omitempty"`
	Lag         *int64 `json:"lag,omitempty" doc:"records that wait; absent if unknown"`
	Records     int64  `json:"records" doc:"records delivered by a sink, or committed by a source"`
	Quarantined int64  `json:"quarantined" doc:"records of a source that are at least partly in quarantine"`
	Skipped     int64  `json:"skipped" doc:"records of a source that are empty, that a mapping ignores or, with MQTT, that no mapping covers"`
	Duplicates  int64  `json:"duplicates" doc:"repeated records of a sink that NATS discarded"`
	Notice      string `json:"notice,omitempty" doc:"latest adjustment that the connector made, such as a change to an existing consumer"`
	LastError   string `json:"last_error,omitempty"`
	LastErrorAt *Time  `json:"last_error_at,omitempty"`
}

// Connector describes a sink or source, without its secrets.
type Connector struct {
	Name     string          `json:"name"`
	Config   ConnectorConfig `json:"config"`
	Secrets  []string        `json:"secrets,omitempty" doc:"names of the secret fields that are set"`
	Updated  Time            `json:"updated"`
	ClientID string          `json:"client_id,omitempty" doc:"of an MQTT source at the other broker"`
	ConnectorStatus
}

// ConnectorList answers GET /api/v1/feed/sinks and /api/v1/feed/sources.
type ConnectorList struct {
	Connectors []Connector `json:"connectors" nullable:"false"`
}
