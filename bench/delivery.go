package bench

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/report"
)

const (
	deliveryMessages = 1000
	deliveryWindow   = 16
	// deliverySpread is for clusters that answer a SUBSCRIBE before all nodes know of it, and for copies that come late.
	deliverySpread = 500 * time.Millisecond
)

// Delivered is the check that any MQTT broker can be put to: messages that are acknowledged at the first address reach a
// subscriber at the last one, all of them, unchanged and once. It waits so long for each.
func Delivered(ctx context.Context, addrs []string, login Login, prefix string, patience time.Duration) report.Check {
	check := report.Check{Name: "A sample of messages reaches a subscriber exactly once"}
	load := Load{Addrs: addrs, Login: login, Prefix: prefix, Connections: 1, Window: deliveryWindow, Most: deliveryMessages, Duration: time.Minute}
	got, err := deliver(ctx, load, patience)
	if err != nil {
		check.Detail = err.Error()
		return check
	}
	lost, twice := 0, 0
	for seq := range uint64(deliveryMessages) {
		n := got[string(appendMessage(nil, load.device(0, 0), seq))]
		lost, twice = lost+max(1-n, 0), twice+max(n-1, 0)
	}
	check.Passed = lost == 0 && twice == 0
	check.Detail = fmt.Sprintf("%s sent after the loads: %d missing, %d duplicated", report.Count(deliveryMessages), lost, twice)
	return check
}

// deliver runs a load of one device and returns how often its subscriber got each payload.
func deliver(ctx context.Context, load Load, patience time.Duration) (map[string]int, error) {
	sub, err := load.Login.dial(ctx, load.Addrs[len(load.Addrs)-1], load.Prefix+"-sub")
	if err != nil {
		return nil, err
	}
	defer sub.Stop()
	defer context.AfterFunc(ctx, sub.Stop)()
	if err := sub.Subscribe("devices/" + load.device(0, 0) + "/telemetry"); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	time.Sleep(deliverySpread)
	got, done := map[string]int{}, make(chan struct{})
	go func() {
		defer close(done)
		for wait := patience; ; {
			payload, err := sub.Receive(wait)
			if err != nil {
				return // what has not come by now is missing
			}
			if got[payload]++; len(got) >= deliveryMessages {
				wait = deliverySpread
			}
		}
	}()
	if _, err = Run(ctx, load); err != nil {
		sub.Stop()
	}
	<-done
	return got, err
}

// Subscribe subscribes with QoS 1, and waits for the SUBACK.
func (p *Publisher) Subscribe(filter string) error {
	if _, err := p.Write(mqtt.V311.Subscribe(1, filter)); err != nil {
		return err
	}
	got, err := p.packet(DialMax)
	if err == nil && !bytes.Equal(got.Codes, []byte{1}) {
		err = fmt.Errorf("got packet type %d with codes % x, want a SUBACK that grants QoS 1", got.Type, got.Codes)
	}
	return err
}

// Receive waits for a PUBLISH of QoS 1, acknowledges it and returns its payload.
func (p *Publisher) Receive(wait time.Duration) (string, error) {
	got, err := p.packet(wait)
	if err != nil {
		return "", err
	}
	if got.Type != mqtt.Publish || got.ID == 0 {
		return "", fmt.Errorf("got packet type %d, want a PUBLISH with QoS 1", got.Type)
	}
	_, err = p.Write(mqtt.AppendPuback(nil, got.ID))
	return got.Payload, err
}

func (p *Publisher) packet(wait time.Duration) (mqtt.Packet, error) {
	if err := p.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return mqtt.Packet{}, err
	}
	return mqtt.V311.Read(p.Reader)
}
