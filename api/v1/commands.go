package v1

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
)

// Limits of the routes of commands.
const (
	CommandsLimitMax = 10_000
	// CommandWaitMax is how long one request waits for a result; proxies end a request that is silent for a minute.
	CommandWaitMax = 50 * time.Second
)

// CommandContent is what the device gets: one of the first three. Without any it is {"name":NAME}.
type CommandContent struct {
	Payload     json.RawMessage `json:"payload,omitempty" doc:"any JSON value, sent as JSON"`
	Text        string          `json:"text,omitempty" doc:"text, sent unchanged"`
	Binary      []byte          `json:"base64,omitempty" doc:"bytes"`
	ContentType string          `json:"content_type,omitempty" doc:"application/json and application/cbor use dedicated topics; default: application/json, text/plain or application/octet-stream"`
}

// CommandRequest is the body of POST /api/v1/devices/{id}/commands.
type CommandRequest struct {
	ID   string `json:"id,omitempty" doc:"1 to 64 characters from A-Z a-z 0-9 _ -; requests with the same id create one command per device. Generated if omitted"`
	Name string `json:"name,omitempty" doc:"command type, shown in lists and events; same characters as id" example:"reboot"`
	CommandContent
	Timeout    string `json:"timeout,omitempty" doc:"time until the command expires, such as 30s or 12h; at most 30d; default: 1h, or 5m for a write to a machine"`
	AtMostOnce bool   `json:"at_most_once,omitempty" doc:"do not resend if the connection closes before the device acknowledges the command"`
}

// FleetCommandRequest is the body of POST /api/v1/commands.
type FleetCommandRequest struct {
	CommandRequest
	Targets targetspec.Set `json:"targets"`
}

// NewCommandID returns an id that no other command has. It has the form of a UUID, as devices built for AWS expect it.
func NewCommandID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails, crypto/rand says
	return CommandIDOf(b[:])
}

// CommandIDOf encodes random or hashed bytes as a command ID.
func CommandIDOf(b []byte) string {
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// Command is a command to one device, and what became of it.
type Command struct {
	ID     string `json:"id"`
	Device string `json:"device_id"`
	Name   string `json:"name,omitempty"`
	Status string `json:"status" enum:"WAITING,SENT,DELIVERED,IN_PROGRESS,SUCCEEDED,FAILED,REJECTED,TIMED_OUT,CANCELED"`
	Ended  bool   `json:"ended" doc:"the command has reached a final status; DELIVERED is final if a mapping has delivered it"`
	Topic  string `json:"topic" doc:"topic on which the device receives the command; empty once a mapping has delivered it on another"`
	CommandContent
	AtMostOnce bool `json:"at_most_once,omitempty"`

	Created      Time  `json:"created"`
	Deadline     Time  `json:"deadline"`
	Sent         *Time `json:"sent,omitempty" doc:"time of the first delivery attempt; if absent, the device has not received the command"`
	Acknowledged *Time `json:"acknowledged,omitempty" doc:"time at which delivery was confirmed"`
	Updated      Time  `json:"updated"`
	Attempts     int   `json:"attempts" doc:"number of delivery attempts"`

	ReasonCode string          `json:"reason_code,omitempty" doc:"code reported by the device; codes set by the cluster begin with $"`
	Reason     string          `json:"reason,omitempty"`
	Result     json.RawMessage `json:"result,omitempty" doc:"any JSON value"`

	Truncated     bool `json:"truncated,omitempty" doc:"in lists: content or result exceeds 1 KiB and is omitted"`
	UnknownDevice bool `json:"unknown_device,omitempty" doc:"in the send response: no telemetry, attributes, credentials or session exist for this device id"`
}

// CommandList answers GET /api/v1/commands.
type CommandList struct {
	Commands []Command `json:"commands" nullable:"false"`
	Next     string    `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// FleetCommand is how far the devices have come that have a command of one id.
type FleetCommand struct {
	ID       string         `json:"id"`
	Devices  int            `json:"devices"`
	Open     int            `json:"open" doc:"number of devices on which the command is unfinished"`
	Statuses map[string]int `json:"statuses" doc:"device count by command status"`
}

// SentFleetCommand answers POST /api/v1/commands.
type SentFleetCommand struct {
	FleetCommand
	Created  int              `json:"created" doc:"devices for which this request created the command"`
	Repeated int              `json:"repeated" doc:"devices that already had the command"`
	Unknown  int              `json:"unknown" doc:"devices counted in created that have no telemetry, attributes, credentials or session"`
	Refused  int              `json:"refused" doc:"devices for which the command was rejected"`
	Refusals []CommandRefusal `json:"refusals,omitempty" doc:"the first 100 rejections"`
}

// CommandRefusal is why a device has not got a command.
type CommandRefusal struct {
	Device string `json:"device_id"`
	Reason string `json:"reason"`
}
