package controlcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// PubCmd is the command "sluice pub".
type PubCmd struct {
	connect.APIFlags
	Topic   string  `arg:"" help:"MQTT topic."`
	Payload *string `arg:"" optional:"" verbatim:"" help:"Payload. An empty one with --retain deletes the retained message."`
	File    string  `placeholder:"FILE" help:"Read the payload from a file; - for standard input."`
	QoS     int     `name:"qos" default:"1" enum:"0,1" help:"Quality of service for subscribers: 0 or 1 (${default})."`
	Retain  bool    `help:"Keep the message for later subscribers."`
	JSON    bool    `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (PubCmd) Help() string {
	return `Publishes once, and prints the outcome. Subscribers get the message, so it can operate machines. It is recorded in the
audit log. The exit code is 1 if it is refused or quarantined. Admins can grant this with sluice token create --allow publish.

  sluice pub devices/pump-7/telemetry '{"sensors":{"temperature":21.5}}'
  sluice pub hall/lamp/set ON --retain`
}

// Run implements kong.
func (c *PubCmd) Run(ctx context.Context) error {
	payload, err := c.payload()
	if err != nil {
		return err
	}
	request := &v1.PublishRequest{Topic: c.Topic, QoS: c.QoS, Retain: c.Retain}
	request.SetPayload(payload)
	return c.With(func(cl *client.Client) error {
		m, err := cl.PublishMessage(ctx, request)
		if err != nil {
			return err
		}
		quarantined := m.Outcome == v1.MessageQuarantined
		switch {
		case c.JSON:
			err = output.JSON(output.Stdout, m)
		case !quarantined:
			_, err = fmt.Fprintln(output.Stdout, "published ->", describeOutcome(&m))
		}
		if quarantined {
			return fmt.Errorf("the message was published, but quarantined: %s", output.Printable(m.Reason))
		}
		return err
	})
}

func (c *PubCmd) payload() ([]byte, error) {
	switch {
	case (c.Payload == nil) == (c.File == ""):
		return nil, errors.New("specify either a payload or --file; '' is an empty payload")
	case c.Payload != nil:
		return []byte(*c.Payload), nil
	}
	return flagvalue.ReadAll(c.File)
}
