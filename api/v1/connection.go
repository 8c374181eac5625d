package v1

// Listener is an address at which devices reach the cluster.
type Listener struct {
	Host string `json:"host" example:"iot.example.com"`
	Port int    `json:"port" example:"8883"`
	TLS  bool   `json:"tls"`
	CA   string `json:"ca,omitempty" doc:"PEM certificates to trust; absent without TLS, or if the cluster's own CA has not issued the certificate"`
}

// Listeners are the addresses for devices.
type Listeners struct {
	MQTT  *Listener `json:"mqtt,omitempty" doc:"with TLS if the node offers it; absent if it offers only WebSocket"`
	HTTP  *Listener `json:"http,omitempty"`
	Notes []string  `json:"notes,omitempty" doc:"assumptions, and settings that affect the connection"`
}

// DeviceConnection answers GET /api/v1/devices/{id}/connection.
type DeviceConnection struct {
	Listeners
	Device   string    `json:"device_id" doc:"also the MQTT client id and user name"`
	Topic    string    `json:"topic" example:"devices/pump-7/telemetry"`
	Setup    string    `json:"setup,omitempty" doc:"shell commands that save the CA for the examples"`
	Examples []Snippet `json:"examples" nullable:"false" doc:"each publishes one reading, and takes the token or password from DEVICE_SECRET"`
}

// Snippet is an example that can be pasted into a POSIX shell.
type Snippet struct {
	Client string `json:"client" enum:"mosquitto,curl,python"`
	Title  string `json:"title" example:"mosquitto_pub"`
	Text   string `json:"text"`
}

// SecretVariable is the environment variable from which a Snippet takes the token or password.
const SecretVariable = "DEVICE_SECRET"
