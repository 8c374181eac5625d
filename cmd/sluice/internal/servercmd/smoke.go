package servercmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// SmokeCmd is the command "sluice smoke-test".
type SmokeCmd struct {
	Data string `default:"sluice-data" type:"path" help:"Directory of the local cluster."`
}

// smokeMax bounds the test of one node.
const smokeMax = 15 * time.Second

// Run implements kong: it publishes through each node of the local cluster and
// reads back through the next one.
func (c *SmokeCmd) Run(ctx context.Context) error {
	nodes, err := devcluster.Load(c.Data)
	if err != nil {
		return err
	}
	for i, n := range nodes {
		next := nodes[(i+1)%len(nodes)]
		took, err := smoke(ctx, secureFiles{c.Data}, n, next)
		if err != nil {
			return fmt.Errorf("publish on %s, read on %s: %w", n.ID, next.ID, err)
		}
		fmt.Fprintf(output.Stdout, "published on %s (%s://%s), read back on %s (%s): ok, acknowledged after %v\n", n.ID, map[bool]string{false: "mqtt", true: "mqtts"}[n.CA != ""], n.MQTT, next.ID, next.URL(), took.Round(100*time.Microsecond))
	}
	return nil
}

func smoke(ctx context.Context, files secureFiles, n, next devcluster.NodeInfo) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, smokeMax)
	defer cancel()
	device, at, value := "smoke-"+n.ID, time.Now().UTC().Truncate(time.Microsecond), 21.52
	payload := fmt.Sprintf(`{"timestamp":%q,"sensors":{"temperature":%v}}`, at.Format(time.RFC3339Nano), value)
	login := &paho.Connect{CleanStart: true, KeepAlive: 30}
	if n.CA != "" { // a secure cluster admits only its own devices
		token, err := os.ReadFile(files.second())
		if err != nil {
			return 0, fmt.Errorf("read the token of device %s: %w", secondDevice, err)
		}
		device, login.PasswordFlag, login.Password = secondDevice, true, bytes.TrimSpace(token)
	}
	login.ClientID = device
	took, err := publishOnce(ctx, n, login, payload)
	if err != nil {
		return 0, err
	}
	cl, err := next.Client()
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	for r, err := range cl.Readings(ctx, client.ReadingsQuery{Device: device, From: at}) {
		if err != nil {
			return 0, err
		}
		if int64(r.Time) == at.UnixMicro() && r.Sensor == "temperature" && float64(r.Value) == value {
			return took, nil
		}
	}
	return 0, errors.New("acknowledged reading not found")
}

// publishOnce publishes one message with QoS 1 and waits for its PUBACK.
func publishOnce(ctx context.Context, n devcluster.NodeInfo, login *paho.Connect, payload string) (time.Duration, error) {
	broker := &url.URL{Scheme: "mqtt", Host: n.MQTT}
	if n.CA != "" {
		broker.Scheme = "mqtts"
	}
	conn, err := connect.DialBroker(ctx, broker, n.CA)
	if err != nil {
		return 0, fmt.Errorf("connect: %w", err)
	}
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn)})
	if _, err := c.Connect(ctx, login); err != nil {
		return 0, errors.Join(fmt.Errorf("connect: %w", err), conn.Close())
	}
	defer func() { _ = c.Disconnect(&paho.Disconnect{}) }() // the answer is what counts
	start := time.Now()
	if _, err := c.Publish(ctx, &paho.Publish{QoS: 1, Topic: "devices/" + login.ClientID + "/telemetry", Payload: []byte(payload)}); err != nil {
		return 0, fmt.Errorf("publish: %w", err)
	}
	return time.Since(start), nil
}
