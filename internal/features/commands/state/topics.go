package state

import (
	"cmp"
	"encoding/json"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Topics.
const (
	Prefix      = "$aws/commands/" // things/ or clients/ and the device follow
	EventPrefix = "$aws/events/commandExecution/"
	// BellPrefix and a device is where the nodes hear that something waits for it. No client can subscribe to that.
	BellPrefix = "$sluice/commands/"
)

// Kinds are the two words for a device in topics. They mean the same here.
var Kinds = [...]string{"things", "clients"}

// Topic is where a command goes to a client that calls its device by one of the Kinds.
func (c *Command) Topic(kind string) string {
	topic := Prefix + kind + "/" + c.Device + "/executions/" + c.ID + "/request"
	if format := c.Format(); format != "" {
		topic += "/" + format
	}
	return topic
}

// Under is the kind of topic on which a command matches one of the filters, "" if it does not.
func (c *Command) Under(filters []string) string {
	for _, kind := range Kinds {
		topic := c.Topic(kind)
		for _, f := range filters {
			if session.Matches(f, topic) {
				return kind
			}
		}
	}
	return ""
}

// ring tells the nodes on which a device listens to come and take.
func (s *State) ring(at device.At, id string) { s.notify(at, device.Notice{Topic: BellPrefix + id}) }

// event has the members of AWS's; its time is in milliseconds.
type event struct {
	ID      string  `json:"executionId"`
	Status  string  `json:"status"`
	Reason  *reason `json:"statusReason,omitempty"`
	Type    string  `json:"eventType"`
	Command string  `json:"commandArn"`
	Target  string  `json:"targetArn"`
	Time    int64   `json:"timestamp"`
}

type reason struct {
	Code        string `json:"reasonCode"`
	Description string `json:"reasonDescription"`
}

// arnPrefix has the form that readers of events take apart; there is neither region nor account.
const arnPrefix = "arn:aws:iot:local:000000000000:"

// tell publishes the status of a command for applications.
func (s *State) tell(at device.At, c *Command) {
	name := cmp.Or(c.Name, "unnamed")
	e := event{ID: c.ID, Status: c.Status.String(), Type: "COMMAND_EXECUTION", Command: arnPrefix + "command/" + name, Target: arnPrefix + "thing/" + c.Device, Time: at.Now / 1000}
	if c.Status == Waiting {
		e.Status = "CREATED"
	}
	if c.Code != "" || c.Reason != "" {
		e.Reason = &reason{c.Code, c.Reason}
	}
	payload, _ := json.Marshal(&e) // texts and numbers always have a form
	s.notify(at, device.Notice{Topic: EventPrefix + name + "/" + e.Status, Payload: payload})
}
