package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// The slips of an operator. None may lose anything, so the model does not change. The action expire has a third, in a group.
const (
	slipInFile = iota
	slipInSettings
)

func (r *run) possibleSlips() (slips []int) {
	if r.expiries == 0 || !r.upgraded || r.databaseDown { // only expire writes old readings
		return nil
	}
	if len(r.members()) > 1 {
		slips = append(slips, slipInFile)
	}
	return append(slips, slipInSettings)
}

func (r *run) slip(ctx context.Context, which int) error {
	if which == slipInFile {
		return r.shortenOneFile(ctx)
	}
	return r.callAttended(ctx, r.renameKeptGroup)
}

// shortenOneFile runs one node with a retention that would delete all old readings.
func (r *run) shortenOneFile(ctx context.Context) error {
	const mistake = "--set=store.retention=240h"
	n := r.members()[len(r.members())-1]
	n.Cmd = append(n.Cmd, mistake)
	if err := errors.Join(kill(n), r.restart(ctx, n), r.work(ctx)); err != nil {
		return err
	}
	err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		config, err := cl.Configuration(ctx)
		shown := slices.ContainsFunc(config.Keys, func(k v1.ConfigurationKey) bool {
			return k.Key == "store.retention" && k.Replicated && k.Value == "0s" && k.Differs[n.ID] != ""
		})
		if err == nil && !shown {
			err = fmt.Errorf("the retention of %s is in force, or not shown: %+v", n.ID, config)
		}
		return err
	})
	if err != nil {
		return err
	}
	n.Cmd = slices.DeleteFunc(n.Cmd, func(arg string) bool { return arg == mistake })
	return errors.Join(kill(n), r.restart(ctx, n))
}

// renameKeptGroup forgets the retention rule of the group, which apply must refuse.
func (r *run) renameKeptGroup(ctx context.Context, cl *client.Client) error {
	if err := r.reviewRetention(ctx, cl); err != nil {
		return err
	}
	renamed := v1.Setting{SettingID: v1.SettingID{Kind: "group", Name: "renamed"}, RenamedFrom: keptGroup}
	renamed.Spec = fmt.Appendf(nil, `{"devices":[%q]}`, keptDevice(0))
	_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{renamed}})
	if err == nil {
		return permanent{errors.New("a group has lost its retention rule without a confirmation")}
	}
	if errors.Is(err, v1.ErrConflict) {
		return nil
	}
	return err
}
