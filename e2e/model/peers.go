package model

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Six pumps beside the tanks are compared with each other. One draws too much, and its alert must stay open and single. Another
// ends the run with a jump that only its minimum change keeps quiet, and a third with one that must alert.
const (
	pumpSensor   = tankPrefix + "_power"
	pumpReadings = 220 // more than the warm-up
)

func pumpMessage(pump int, at time.Time, power float64) message {
	return message{readingKey(lastingKind, fmt.Sprint("pump", pump), at.UnixMicro(), pumpSensor, power)}
}

func (r *run) startPumps(ctx context.Context) error {
	if err := r.registerHash(ctx, "login"); err != nil {
		return err
	}
	if err := r.registerKey(ctx, "modem"); err != nil {
		return err
	}
	var history []message
	for pump := range 6 {
		for i := range pumpReadings {
			if at := time.Now().Add(time.Duration(i-pumpReadings) * 3 * time.Minute); pump < 2 || i%20 == 0 {
				history = append(history, pumpMessage(pump, at, float64(100+i%3+60*(pump/5))))
			}
		}
	}
	if err := r.publishTanks(ctx, history); err != nil {
		return err
	}
	r.model.acknowledge(key{lastingKind, "pump5", peers.CauseAbove}, alertOpen)
	err := r.call(ctx, func(ctx context.Context, cl *client.Client) error { return cl.SetMinChange(ctx, pumpSensor, 40) })
	if err != nil {
		return err
	}
	if err := r.comparePumps(ctx, "first-name", ""); err != nil {
		return err
	}
	return r.comparePumps(ctx, "pumps", "first-name")
}

// comparePumps creates or renames the comparison, and waits for its alert.
func (r *run) comparePumps(ctx context.Context, name, renamedFrom string) error {
	err := r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{{
			SettingID:   v1.SettingID{Kind: "peers", Name: name},
			Spec:        fmt.Appendf(nil, `{"sensors": [%q], "where": "id like \"pump*\""}`, pumpSensor),
			RenamedFrom: renamedFrom,
		}}})
		return err
	})
	if err != nil {
		return err
	}
	return r.publishTanks(ctx, nil)
}

func (r *run) lastPumpMessages() []message {
	r.model.acknowledge(key{lastingKind, "pump1", "spike"}, alertOpen)
	return []message{pumpMessage(0, time.Now(), 130), pumpMessage(1, time.Now(), 200)}
}
