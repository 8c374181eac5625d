package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry/mapping"
	"github.com/sluice-iot/sluice/telemetry/mapping/discovery"
)

type mappingDiscoverCmd struct {
	Broker string        `default:"mqtt://127.0.0.1:1883" placeholder:"URL" help:"Broker that holds the Home Assistant discovery messages: mqtt:// or mqtts:// URL, with USER:PASSWORD@ if required."`
	CA     string        `name:"broker-ca" placeholder:"FILE" help:"CA certificates (PEM) for mqtts://, if the system does not trust the broker's certificate."`
	Prefix string        `default:"homeassistant" help:"Discovery topic prefix."`
	Quiet  time.Duration `default:"2s" help:"Stop reading when no retained message has arrived for this long."`
}

// Run implements kong: it writes rules to standard output, and what it could not translate beside it.
func (c *mappingDiscoverCmd) Run(ctx context.Context) error {
	messages, err := c.retained(ctx)
	if err != nil {
		return fmt.Errorf("read the discovery messages of %s: %w", withoutPassword(c.Broker), err)
	}
	text, left := discovery.Rules(messages)
	for _, what := range left {
		fmt.Fprintln(output.Stderr, "skipped:", output.Printable(what))
	}
	if text == "" {
		return fmt.Errorf("%d retained messages under %s/, none with a state that a rule can read", len(messages), c.Prefix)
	}
	if err := mapping.Check(map[string]string{"discovered": text}); err != nil {
		return err
	}
	fmt.Fprintf(output.Stderr, "%d messages, %d topics, %d skipped\n", len(messages), len(mapping.Topics(text)), len(left))
	_, err = io.WriteString(output.ExactOut(), text)
	return err
}

func withoutPassword(address string) string {
	if u, err := url.Parse(address); err == nil {
		return u.Redacted()
	}
	return address[strings.LastIndexByte(address, '@')+1:]
}

// retained brings the discovery messages by their topics.
func (c *mappingDiscoverCmd) retained(ctx context.Context) (map[string][]byte, error) {
	u, err := url.Parse(c.Broker)
	if err != nil || u.Host == "" || u.Scheme != "mqtt" && u.Scheme != "mqtts" {
		return nil, errors.New("expected mqtt://HOST:1883 or mqtts://HOST:8883; in a password, % is written %25, # %23, / %2F and ? %3F")
	}
	conn, err := connect.DialBroker(ctx, u, c.CA)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	received, lost := make(chan *paho.Publish), make(chan error, 1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Without a lock, the first PINGREQ gets into the middle of what is written through TLS.
	client := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), OnClientError: func(err error) {
		select {
		case lost <- err:
		default:
		}
	}, OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(p paho.PublishReceived) (bool, error) {
		select {
		case received <- p.Packet:
		case <-ctx.Done():
		}
		return true, nil
	}}})
	password, _ := u.User.Password()
	connect := &paho.Connect{ClientID: fmt.Sprintf("sluice-discover-%d", os.Getpid()), CleanStart: true, KeepAlive: 30,
		UsernameFlag: u.User != nil, Username: u.User.Username(), PasswordFlag: password != "", Password: []byte(password)}
	if _, err := client.Connect(ctx, connect); err != nil {
		return nil, err
	}
	defer func() { _ = client.Disconnect(&paho.Disconnect{}) }() // everything has been read
	subscribed := make(chan error, 1)
	go func() { // messages may come before the answer
		_, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{
			{Topic: c.Prefix + "/+/+/config", QoS: 1}, {Topic: c.Prefix + "/+/+/+/config", QoS: 1}}})
		subscribed <- err
	}()
	messages := map[string][]byte{}
	quiet := time.NewTimer(c.Quiet)
	defer quiet.Stop()
	for answered := false; ; {
		select {
		case p := <-received:
			messages[p.Topic] = p.Payload
		case err := <-subscribed:
			if err != nil {
				return nil, fmt.Errorf("subscribe: %w", err)
			}
			answered = true
		case err := <-lost:
			return nil, err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-quiet.C:
			if answered {
				return messages, nil
			}
		}
		quiet.Reset(c.Quiet)
	}
}
