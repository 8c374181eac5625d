package awsiot

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/broker"
)

// Presence implements broker.Events: it tells who connects, goes and subscribes, as AWS IoT Core does.
type Presence struct{}

var eventTopics = [...]string{
	broker.Connected:    "$aws/events/presence/connected/",
	broker.Disconnected: "$aws/events/presence/disconnected/",
	broker.Subscribed:   "$aws/events/subscriptions/subscribed/",
	broker.Unsubscribed: "$aws/events/subscriptions/unsubscribed/",
}

// noWildcards makes a topic of a client id that has characters which topics cannot have. The message has the id as it is.
var noWildcards = strings.NewReplacer("+", "_", "#", "_")

// Event implements broker.Events.
func (Presence) Event(kind broker.EventKind, client string) string {
	return eventTopics[kind] + noWildcards.Replace(client)
}

// event has the members that the service's documentation lists; times are milliseconds here.
type event struct {
	ClientID  string   `json:"clientId"`
	Timestamp int64    `json:"timestamp"`
	EventType string   `json:"eventType"`
	Session   string   `json:"sessionIdentifier"`
	Principal string   `json:"principalIdentifier"`
	Address   string   `json:"ipAddress,omitempty"`
	ByClient  *bool    `json:"clientInitiatedDisconnect,omitempty"`
	Reason    string   `json:"disconnectReason,omitempty"`
	Version   *uint64  `json:"versionNumber,omitempty"`
	Topics    []string `json:"topics,omitempty"`
}

// Describe implements broker.Events.
func (Presence) Describe(e *broker.Event) []byte {
	out := event{
		ClientID: e.Client.ID, Timestamp: e.At.UnixMilli(), Session: fmt.Sprintf("%s-%d", e.Client.ID, e.Connection),
		Principal: cmp.Or(e.Client.Identity, "anonymous"),
	}
	if e.Certificate != nil {
		out.Principal = CertificateID(e.Certificate.Raw)
	}
	switch e.Kind {
	case broker.Connected:
		out.EventType, out.Version = "connected", &e.Connection
		if e.Client.Address.IsValid() {
			out.Address = e.Client.Address.Unmap().String()
		}
	case broker.Disconnected:
		out.EventType, out.Version = "disconnected", &e.Connection
		out.ByClient, out.Reason = &e.Goodbye, reason(e)
	case broker.Subscribed:
		out.EventType, out.Topics = "subscribed", e.Filters
	case broker.Unsubscribed:
		out.EventType, out.Topics = "unsubscribed", e.Filters
	}
	b, _ := json.Marshal(out) // texts and numbers always have a form
	return b
}

// reason is why a connection has ended, in the words of the service.
func reason(e *broker.Event) string {
	if e.Goodbye {
		return "CLIENT_INITIATED_DISCONNECT"
	}
	switch e.Cause {
	case 0:
		return "CONNECTION_LOST"
	case 0x8E:
		return "DUPLICATE_CLIENTID"
	case 0x8D:
		return "MQTT_KEEP_ALIVE_TIMEOUT"
	case 0x98:
		return "API_INITIATED_DISCONNECT"
	case 0x86, 0x87:
		return "FORBIDDEN_ACCESS"
	case 0x96, 0x97:
		return "THROTTLED"
	case 0x88, 0x89, 0x8B, 0x9C, 0x9D:
		return "SERVER_INITIATED_DISCONNECT"
	case 0x80, 0x83:
		return "SERVER_ERROR"
	}
	return "CLIENT_ERROR"
}

// CertificateID is the name that the service gives to a certificate in DER.
func CertificateID(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}
