package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// ClientsLimitMax bounds a page of clients.
const ClientsLimitMax = 10_000

// MQTTClient is a client with its session.
type MQTTClient struct {
	ID        string           `json:"client_id" example:"pump-7"`
	Connected bool             `json:"connected"`
	Node      telemetry.NodeID `json:"node" doc:"node of the current or most recent connection"`
	Identity  string           `json:"identity,omitempty" doc:"name in the client's certificate; owns the session"`
	User      string           `json:"username,omitempty" doc:"login that the client has proven, or else the unchecked user name of a connected client"`
	Address   string           `json:"address,omitempty" example:"10.1.2.3:50123"`
	Transport string           `json:"transport,omitempty" enum:"tcp,tls,ws,wss"`
	Protocol  string           `json:"protocol,omitempty" enum:"3.1,3.1.1,5"`
	KeepAlive *int             `json:"keep_alive_seconds,omitempty" doc:"0 if keep-alive is disabled"`
	Since     Time             `json:"since" doc:"time of the most recent connection"`

	Durable       bool  `json:"durable" doc:"the session persists after the client disconnects"`
	Expiry        int64 `json:"expiry_seconds" doc:"session expiry interval"`
	Ends          *Time `json:"ends,omitempty" doc:"time at which an offline client's session expires"`
	Subscriptions int   `json:"subscriptions"`
	Queued        int   `json:"queued" doc:"QoS 1 and 2 messages that the client has not acknowledged"`
	QueuedBytes   int   `json:"queued_bytes"`
	InFlight      int   `json:"in_flight" doc:"queued messages already sent on this connection"`

	Lost    *uint64            `json:"lost,omitempty" doc:"messages dropped because the client's queue was full, since the nodes started; omitted in lists"`
	Refused []Refusal          `json:"refused,omitempty" doc:"actions denied by policies, newest first; omitted in lists"`
	Filters []MQTTSubscription `json:"filters,omitempty" doc:"subscriptions; omitted in lists"`
	Will    *MQTTWill          `json:"will,omitempty" doc:"will message; omitted in lists"`
}

// MQTTSubscription is one filter of a client.
type MQTTSubscription struct {
	Filter            string `json:"filter" example:"devices/pump-7/#"`
	QoS               int    `json:"qos"`
	NoLocal           bool   `json:"no_local,omitempty"`
	RetainAsPublished bool   `json:"retain_as_published,omitempty"`
	Identifier        uint32 `json:"identifier,omitempty"`
}

// MQTTWill is published when the connection of its client is lost.
type MQTTWill struct {
	RetainedMessage
	Retain bool  `json:"retain"`
	Delay  int64 `json:"delay_seconds"`

	PayloadHidden bool `json:"payload_hidden,omitempty" doc:"payload is empty, because the caller may not watch messages"`
}

// MQTTClientList answers GET /api/v1/clients.
type MQTTClientList struct {
	Clients []MQTTClient `json:"clients" nullable:"false"`
	Next    string       `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// Disconnected answers POST /api/v1/clients/{id}/disconnect and DELETE /api/v1/clients/{id}.
type Disconnected struct {
	ID        string `json:"client_id"`
	Connected bool   `json:"was_connected"`
	Ended     bool   `json:"session_ended" doc:"subscriptions and queued messages were deleted"`
}
