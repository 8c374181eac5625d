package simcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// sendCounts publishes 1 to count without timestamps, and returns the times at which it has sent them.
func sendCounts(t *testing.T, n *Node, device string, count int, pause time.Duration) (sent []time.Time) {
	conn, err := n.DialMQTT(Connect{Client: device, Clean: true})
	if err != nil {
		t.Error(err)
		return nil
	}
	defer conn.Disconnect()
	for i := 1; i <= count; i++ {
		sent = append(sent, time.Now())
		if err := conn.Publish(Packet{ID: uint16(i), QoS: 1, Topic: "devices/" + device + "/telemetry", Payload: fmt.Sprintf(`{"sensors":{"count":%d}}`, i)}); err != nil {
			t.Error(err)
		}
		time.Sleep(pause)
	}
	for range count {
		if _, err := conn.Await(Puback, time.Minute); err != nil {
			t.Errorf("%s: %v", device, err)
			break
		}
	}
	return sent
}

func TestLimitsChangeNeitherTheOrderNorTheTimesOfReadings(t *testing.T) {
	testenv.Long(t)
	const devices, count = 6, 30
	for seed := range uint64(2) {
		Run(t, Config{Nodes: 3, Shards: 2, Seed: seed + 1}, func(t *testing.T, c *Cluster) {
			random := rand.New(rand.NewPCG(seed, 0))
			limits := v1.ApplyRequest{Confirm: true}
			for i := 1; i < devices; i++ { // the first one has no limit
				spec, _ := json.Marshal(map[string]any{"client": fmt.Sprint("meter", i), "messages_per_second": 1 + random.IntN(8)})
				limits.Settings = append(limits.Settings, v1.Setting{SettingID: v1.SettingID{Kind: "rate-limit", Name: fmt.Sprint("limit", i)}, Spec: spec})
			}
			c.Must("the limits are set", func() error {
				return c.AskAny(func(ctx context.Context, cl *client.Client) error {
					_, err := cl.Apply(ctx, limits)
					return err
				})
			})
			var sent [devices][]time.Time
			var all sync.WaitGroup
			for i := range devices {
				pause := time.Duration(20+random.IntN(200)) * time.Millisecond
				all.Go(func() { sent[i] = sendCounts(t, c.Nodes()[0], fmt.Sprint("meter", i), count, pause) })
			}
			all.Wait()
			for i := range devices {
				c.Must("the readings are as they were sent", func() error { return storedAsSent(c, fmt.Sprint("meter", i), sent[i]) })
			}
		})
	}
}

func storedAsSent(c *Cluster, device string, sent []time.Time) error {
	return c.AskAny(func(ctx context.Context, cl *client.Client) error {
		var stored []v1.Reading
		for r, err := range cl.Readings(ctx, client.ReadingsQuery{Device: device}) {
			if err != nil {
				return err
			}
			stored = append(stored, r)
		}
		next := 0
		asSent := func(r v1.Reading, at time.Time) bool {
			next++
			return float64(r.Value) == float64(next) && r.Time.Time().Sub(at).Abs() < 100*time.Millisecond
		}
		if !slices.EqualFunc(stored, sent, asSent) {
			return fmt.Errorf("%s has %d readings, and number %d differs: %+v", device, len(stored), next, stored)
		}
		return nil
	})
}

func TestAlarmNamesTheSessionAfterAllNodesHaveLostPower(t *testing.T) {
	withLeaderlessShard(t, func(_ *testing.T, c *Cluster, a *actors, o outage) {
		a.send(a.dial(o.survivors[0], Connect{Client: o.device}), reading(o.device, 0))
		for _, n := range o.survivors {
			n.LosePower()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.Must("an alarm names the session", func() error {
			texts, err := excusedSessions(c)
			if err == nil && !strings.Contains(texts, o.backend.options.Client) {
				err = fmt.Errorf("the alarms are %q", texts)
			}
			return err
		})
	})
}
