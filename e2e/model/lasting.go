package model

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Tanks are devices that test the state of slow-fault detection and of forecast rules. Each sends five days of history at the start
// of a run, and one message at its end. That is too little for the detector of single readings.
//
// A leaking tank has both alerts from the start, and they must stay open and single. The others raise them with their last message,
// which is possible only if the learned state has survived.
const (
	lastingKind = "lasting alert"
	tankPrefix  = "tank" // of devices and sensors
	tankRule    = "tank-empty"
	tankCause   = "decoupled"
	tankHours   = 120
	alertOpen   = "open"
)

type tank struct {
	id      string
	leaking bool
}

// tanks are two pairs. The action delete removes one of them.
var tanks = []tank{{"tank0", false}, {"tank1", true}, {"tank2", false}, {"tank3", true}}

// message returns the readings of an hour from 0 to tankHours.
func (t tank) message(hour int, at time.Time) message {
	// A value counts for the window that follows it, so the last message ends the first faulty window.
	faultFrom, level := tankHours-1, float64(tankHours+75-hour)
	if t.leaking {
		faultFrom, level = tankHours-6, level-20
	}
	inflow := math.Round(100 + 50*math.Sin(float64(hour)))
	outflow := inflow
	if hour >= faultFrom {
		outflow -= 150
	}
	if hour == tankHours {
		level -= 10
	}
	reading := func(sensor string, value float64) key {
		return readingKey(lastingKind, t.id, at.UnixMicro(), tankPrefix+"_"+sensor, value)
	}
	return message{reading("inflow", inflow), reading("outflow", outflow), reading("level", level)}
}

func (r *run) expectTankAlerts(t tank) {
	r.model.acknowledge(key{lastingKind, t.id, tankRule}, alertOpen)
	r.model.acknowledge(key{lastingKind, t.id, tankCause}, alertOpen)
}

// startTanks creates the forecast rule and sends the history.
func (r *run) startTanks(ctx context.Context) error {
	if !r.hasMarks() {
		return nil
	}
	err := r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.SetRule(ctx, tankRule, v1.RuleDefinition{Condition: tankPrefix + "_level <= 0", Within: "72h"})
		return err
	})
	if err != nil {
		return err
	}
	var history []message
	now := time.Now()
	for _, t := range tanks {
		for hour := range tankHours {
			history = append(history, t.message(hour, now.Add(time.Duration(hour-tankHours)*time.Hour)))
		}
		if t.leaking {
			r.expectTankAlerts(t)
		}
	}
	if err := r.publishTanks(ctx, history); err != nil {
		return err
	}
	if err := r.startCoolers(ctx); err != nil {
		return err
	}
	return r.startPumps(ctx)
}

// finishTanks sends the last messages. It follows a check, which settles the deletions. A deleted tank must raise nothing.
func (r *run) finishTanks(ctx context.Context) error {
	if !r.hasMarks() {
		return nil
	}
	if err := r.finishCoolers(ctx); err != nil {
		return err
	}
	last := r.lastPumpMessages()
	deletions := r.model.keys(deletionKind, present)
	for _, t := range tanks {
		last = append(last, t.message(tankHours, time.Now()))
		if !slices.Contains(deletions, key{kind: deletionKind, name: t.id}) {
			r.expectTankAlerts(t)
		}
	}
	return r.publishTanks(ctx, last)
}

// publishTanks sends messages, and compares the alerts with the model.
func (r *run) publishTanks(ctx context.Context, messages []message) error {
	p, err := r.newPublisher(r.anyNode().MQTT)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := r.publish(ctx, p, messages, false); err != nil {
		return err
	}
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		v := view{lastingKind, "API", observed{}}
		if err := r.readTankAlerts(ctx, cl, v.items); err != nil {
			return err
		}
		if diffs := r.model.compare([]view{v}); len(diffs) > 0 {
			return Differences(diffs)
		}
		return nil
	})
}

func (r *run) readTankAlerts(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Alerts(ctx, client.AlertQuery{}), func(a v1.Alert) {
		if !strings.HasPrefix(a.Sensor, tankPrefix) || r.postgres && a.Closed != nil { // a database keeps the alerts of abandoned histories
			return
		}
		if strings.HasPrefix(a.Sensor, coolerSensor) { // see finishCoolers
			return
		}
		k, value := key{lastingKind, a.DeviceID, a.Cause}, alertOpen
		if a.Rule != "" {
			k.name = a.Rule
		}
		if a.Closed != nil {
			value = fmt.Sprint("closed at ", *a.Closed)
		}
		into.add(k, value)
	})
}
