package rehearsal

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const faultyID = "faulty"

// faultyDevice is in a crash loop: it connects, publishes truncated JSON, and disconnects in the middle of a packet.
type faultyDevice struct {
	site  *production
	stop  func()
	acked []string // payloads; valid after stop
}

func (p *production) startFaultyDevice() *faultyDevice {
	d := &faultyDevice{site: p}
	d.stop = background(p.t, d.run)
	return d
}

// run sends too few messages to fill the quarantine, which would drop some.
func (d *faultyDevice) run(ctx context.Context) {
	pause := max(time.Second, d.site.duration/4500)
	for n := 0; retry.Wait(ctx, pause); n++ {
		payload := fmt.Sprintf(`{"sensors":{"boots":%d,"temper`, n)
		if err := d.crash(ctx, payload); err != nil {
			d.site.journal.failed(ctx, "client", fmt.Errorf("%s: %w", faultyID, err))
		}
	}
}

func (d *faultyDevice) crash(ctx context.Context, payload string) error {
	conn, err := d.site.dial(ctx, d.site.pick().MQTT, faultyID)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	connect := mqtt.V311.Connect(mqtt.Options{ClientID: faultyID, Clean: true})
	if _, err := mqtt.V311.Request(conn, connect, mqtt.Connack); err != nil {
		return err
	}
	publish := mqtt.V311.AppendPublish(nil, 1, "devices/"+faultyID+"/telemetry", []byte(payload), false)
	if _, err := mqtt.V311.Request(conn, publish, mqtt.Puback); err != nil {
		return err
	}
	d.acked = append(d.acked, payload)
	_, err = conn.Write(publish[:len(publish)/2])
	return err
}

// checkQuarantine expects each acknowledged payload once, and no message of another device.
func (d *faultyDevice) checkQuarantine(ctx context.Context) (string, error) {
	got, want := tally{}, tally{}
	for _, payload := range d.acked {
		want[payload] = 1
	}
	for q, err := range d.site.api.Quarantine(ctx, client.ListQuery{}) {
		if err != nil {
			return "", err
		}
		if payload := string(q.Payload); q.Device != faultyID || want[payload] > 0 {
			got[payload]++
		}
	}
	return fmt.Sprintf("%d messages of a device in a crash loop", len(want)), got.equals(want)
}
