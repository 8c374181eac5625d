package model

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// At the start of a run, an owner applies a rule and some members of a group, and renames the rule while it has alerts. At the
// end, the alerts must be the same, and pruning must remove exactly what that owner has applied. Each of two series has its
// own alert, which a declared error code must not end.
const (
	coolerOwner = "cold-chain"
	coolerGroup = "coolers"
	coolerRule  = "cooler-warm"
	// coolerSensor has the prefix that keeps its reading out of the model.
	coolerSensor    = tankPrefix + "_cooler"
	secondRoom      = coolerSensor + "{room=b}"
	coolerErrorCode = -127
	// unownedCooler joins the group by a single request.
	unownedCooler = "cooler-by-hand"
)

// ownedCoolers are enough to be in several shards.
var ownedCoolers = []string{"cooler0", "cooler1", "cooler2", "cooler3", "cooler4"}

func (r *run) applyAsOwner(ctx context.Context, settings ...v1.Setting) error {
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: settings, Owner: coolerOwner, PruneOwned: true})
		return err
	})
}

func (r *run) applyCoolers(ctx context.Context, rule string) error {
	members, err := json.Marshal(map[string][]string{"devices": ownedCoolers})
	if err != nil {
		return err
	}
	declaration := fmt.Appendf(nil, `{"sensor":%q,"error_codes":[%d]}`, coolerSensor, coolerErrorCode)
	return r.applyAsOwner(ctx,
		v1.Setting{SettingID: v1.SettingID{Kind: sensorKind, Name: coolerGroup}, Spec: declaration},
		v1.Setting{SettingID: v1.SettingID{Kind: "group", Name: coolerGroup}, Spec: members},
		v1.Setting{SettingID: v1.SettingID{Kind: "rule", Name: rule}, Spec: fmt.Appendf(nil, `{"condition": "%s > 0"}`, coolerSensor)})
}

func (r *run) publishCooler(ctx context.Context, first, second int) error {
	payload := fmt.Appendf(nil, `{"device_id":%q,"sensors":{%q:%d,%q:%d}}`, unownedCooler, coolerSensor, first, secondRoom, second)
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Publish(ctx, payload, "")
		return err
	})
}

func (r *run) startCoolers(ctx context.Context) error {
	if err := r.applyCoolers(ctx, "first-name"); err != nil {
		return err
	}
	err := r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.AddToGroup(ctx, coolerGroup, unownedCooler)
		return err
	})
	if err != nil {
		return err
	}
	if err := r.publishCooler(ctx, 1, 1); err != nil {
		return err
	}
	return r.applyCoolers(ctx, coolerRule)
}

func (r *run) finishCoolers(ctx context.Context) error {
	const lastName = "last-name"
	if err := r.applyCoolers(ctx, lastName); err != nil {
		return err
	}
	if err := r.publishCooler(ctx, coolerErrorCode, 0); err != nil {
		return err
	}
	if err := r.applyAsOwner(ctx); err != nil {
		return err
	}
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		var got []string
		groups, err := cl.Settings(ctx, "group")
		if err != nil {
			return err
		}
		for _, g := range groups {
			if g.Name == coolerGroup {
				got = append(got, fmt.Sprintf("%s %v", g.Spec, g.Owners))
			}
		}
		err = each(cl.Alerts(ctx, client.AlertQuery{}), func(a v1.Alert) {
			if a.Sensor == coolerSensor || a.Sensor == secondRoom {
				got = append(got, fmt.Sprintf("%s %s closed=%t reason=%s", a.Sensor, a.Rule, a.Closed != nil, a.EndReason))
			}
		})
		slices.Sort(got)
		want := []string{
			coolerSensor + " " + lastName + " closed=true reason=rule_deleted",
			secondRoom + " " + lastName + " closed=true reason=",
			fmt.Sprintf(`{"devices":[%q]} []`, unownedCooler),
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("after pruning, the group and the alerts are %q, want %q", got, want)
		}
		return err
	})
}
