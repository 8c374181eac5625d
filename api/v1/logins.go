package v1

// LoginRefusal is a login of an MQTT client that was refused.
type LoginRefusal struct {
	Client  string `json:"client_id"`
	Address string `json:"address,omitempty"`
	Cause   string `json:"cause"`
	Remedy  string `json:"remedy,omitempty"`
	Count   uint64 `json:"count"`
	Last    Time   `json:"last"`
}

// LoginRefusalList answers GET /api/v1/device-logins/refusals.
type LoginRefusalList struct {
	Refusals []LoginRefusal `json:"refusals" nullable:"false"`
}

// DeviceLogins answers GET /api/v1/device-logins.
type DeviceLogins struct {
	Mode string `json:"mode" enum:"off,learn,learn-users,required" doc:"off: no authentication. learn: a device without credentials is registered with the ones it presents; other devices must authenticate. learn-users: the same, but passwords are registered by user name. required: all clients must authenticate"`
	// Unproven are connected clients that have shown no credential of theirs.
	Unproven int      `json:"unproven" doc:"clients connected without a credential, or since before authentication was enabled"`
	Some     []string `json:"unproven_clients" nullable:"false" doc:"sample of the unauthenticated clients"`
}

// LoginsRequest is the body of PUT /api/v1/device-logins.
type LoginsRequest struct {
	Mode  string `json:"mode" enum:"off,learn,learn-users,required"`
	Force bool   `json:"force,omitempty" doc:"disconnect unauthenticated clients"`
}
