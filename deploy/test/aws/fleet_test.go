//go:build deploy && linux

package aws

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// device publishes through the load balancer, each message until it is acknowledged. The load generators know
// neither TLS nor tokens.
type device struct {
	id, token, addr string
	tls             *tls.Config
	acked           atomic.Int64
	pause           time.Duration // the longest between two acknowledgements
}

func (d *device) connect() (*paho.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: d.tls}).DialContext(ctx, "tcp", d.addr)
	if err != nil {
		return nil, err
	}
	c := paho.NewClient(paho.ClientConfig{Conn: conn})
	_, err = c.Connect(ctx, &paho.Connect{ClientID: d.id, CleanStart: true, KeepAlive: 10, Password: []byte(d.token), PasswordFlag: d.token != ""})
	if err != nil {
		conn.Close()
	}
	return c, err
}

func (d *device) run(ctx context.Context) {
	for last := time.Now(); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		c, err := d.connect()
		if err != nil {
			continue
		}
		open, cancel := context.WithCancel(context.Background())
		go func() { <-c.Done(); cancel() }()
		for ctx.Err() == nil {
			n := int(d.acked.Load())
			payload := fmt.Sprintf(`{"timestamp":%q,"sensors":{"n":%d}}`, d.time(n).Format(time.RFC3339Nano), n)
			if _, err := c.Publish(open, &paho.Publish{QoS: 1, Topic: "devices/" + d.id + "/telemetry", Payload: []byte(payload)}); err != nil {
				break
			}
			d.acked.Add(1)
			d.pause, last = max(d.pause, time.Since(last)), time.Now()
			time.Sleep(250 * time.Millisecond)
		}
		c.Disconnect(&paho.Disconnect{})
	}
}

// began keeps the messages within any retention.
var began = time.Now().Truncate(time.Second)

func (*device) time(n int) time.Time { return began.Add(time.Duration(n) * time.Millisecond) }

// startFleet returns what ends the load, checks that each acknowledged message is stored once, and says how many are.
func startFleet(t *testing.T, cl *client.Client, name, host string, conf *tls.Config) (finish func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var fleet []*device
	for i := range 6 {
		d := &device{id: fmt.Sprint(name, "-", i), addr: host + []string{":8883", ":443"}[i%2], tls: conf}
		eventually(t, d.id+" is registered", func() error {
			made, err := cl.Register(ctx, []v1.Registration{{Device: d.id, Token: true}})
			if err != nil {
				return err
			}
			if d.token = made[0].Token; d.token == "" {
				return errors.New(made[0].Error)
			}
			return nil
		})
		fleet = append(fleet, d)
		wg.Go(func() { d.run(ctx) })
	}
	return func() (rows int) {
		t.Helper()
		for _, d := range fleet {
			before := d.acked.Load()
			eventually(t, d.id+" is served", func() error {
				if d.acked.Load() == before {
					return errors.New("no acknowledgement")
				}
				return nil
			})
		}
		cancel()
		wg.Wait()
		acked, pause := 0, time.Duration(0)
		for _, d := range fleet {
			var stored []int
			eventually(t, "the readings of "+d.id+" are read", func() error {
				stored = nil
				for r, err := range cl.Readings(t.Context(), client.ReadingsQuery{Device: d.id}) {
					if err != nil {
						return err
					}
					stored = append(stored, int(r.Value))
				}
				return nil
			})
			// The last one may be stored without its answer.
			n := int(d.acked.Load())
			if len(stored) < n || len(stored) > n+1 {
				t.Fatalf("%s: %d messages were acknowledged, %d are stored", d.id, n, len(stored))
			}
			for n, value := range stored {
				if value != n {
					t.Fatalf("%s: reading %d is that of message %d", d.id, n, value)
				}
			}
			acked, rows, pause = acked+n, rows+len(stored), max(pause, d.pause)
		}
		t.Logf("%d messages acknowledged, each stored once; no device waited longer than %v", acked, pause.Round(100*time.Millisecond))
		return rows
	}
}
