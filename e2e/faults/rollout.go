package faults

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
)

const (
	rolloutDevices = 40
	rolloutCanary  = 4
	rolloutWithin  = 2 * time.Minute
)

// rollouts is a fleet that is updated beside the load of a run.
type rollouts struct {
	*Run
	fleet *otafleet.Fleet
	kills int
}

// killDuringRollouts kills the node that decides, in each stage of a good firmware and while the canaries of a bad one install it.
// Every device has to install the good one once; the bad one has to reach no more than the canaries, and each has to go back once.
func killDuringRollouts(ctx context.Context, r *Run) error {
	ctx, cancel := context.WithTimeout(ctx, 3*rolloutWithin)
	defer cancel()
	x := &rollouts{Run: r}
	if err := x.prepare(ctx); err != nil {
		return err
	}
	defer x.fleet.Stop()
	if err := x.play(ctx, "2", rolloutspec.Completed, 3); err != nil {
		return err
	}
	if err := x.play(ctx, "3", rolloutspec.RolledBack, 1); err != nil {
		return err
	}
	got, wrong := x.fleet.Installed()
	if back := got["[2 3 2]"]; len(wrong) > 0 || back < 2 || back > rolloutCanary || !maps.Equal(got, map[string]int{"[2]": rolloutDevices - back, "[2 3 2]": back}) {
		return fmt.Errorf("devices have installed %v, and could not use %q", got, wrong)
	}
	r.note = fmt.Sprintf("%d kills; devices by what they have installed: %v", x.kills, got)
	return nil
}

// once repeats what an operator does until it has been done; a conflict says that an earlier attempt did it.
func (x *rollouts) once(ctx context.Context, do func(context.Context, *client.Client) error) error {
	attempts := 0
	err := anyNode(ctx, x.nodes(), func(ctx context.Context, cl *client.Client) error {
		attempts++
		return do(ctx, cl)
	})
	if attempts > 1 && errors.Is(err, v1.ErrConflict) {
		return nil
	}
	return err
}

func (x *rollouts) prepare(ctx context.Context) error {
	private, public, err := firmware.NewKey()
	if err != nil {
		return err
	}
	key, err := firmware.ParsePrivateKey(private)
	if err != nil {
		return err
	}
	err = x.once(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.AddFirmwareKey(ctx, "release", public)
		return err
	})
	for version, does := range map[string]otafleet.Behaviour{"1": otafleet.Good, "2": otafleet.Good, "3": otafleet.Hot} {
		a, file := otafleet.Image(key, "ota", version, does, 200_000)
		err = errors.Join(err, x.once(ctx, func(ctx context.Context, cl *client.Client) error {
			_, err := cl.UploadFirmware(ctx, a, bytes.NewReader(file))
			return err
		}))
	}
	if err != nil {
		return err
	}
	cfg := otafleet.Config{Model: "ota", Version: "1", Devices: rolloutDevices, Key: key.Public().(ed25519.PublicKey), Every: 200 * time.Millisecond}
	for _, n := range x.Cluster.Nodes() {
		cfg.MQTT = append(cfg.MQTT, n.MQTT)
	}
	for x.fleet = otafleet.Start(ctx, cfg); !x.fleet.Warm() && ctx.Err() == nil; {
		retry.Wait(ctx, 50*time.Millisecond)
	}
	return nil
}

// play follows a rollout to its end, and kills the node that decides when one of its first stages has begun.
func (x *rollouts) play(ctx context.Context, version, want string, stages int) error {
	ctx, cancel := context.WithTimeout(ctx, rolloutWithin)
	defer cancel()
	now := rolloutspec.Rollout{}
	now.Plan = rolloutspec.Plan{ID: "to-" + version, Model: "ota", Version: version, Stages: []string{fmt.Sprint(rolloutCanary), "50%"}, WatchSeconds: 4, SilenceSeconds: 20}
	err := x.once(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.StartRollout(ctx, rolloutspec.Request{Plan: now.Plan})
		return err
	})
	for struck := 0; err == nil && now.State != want; {
		if ctx.Err() != nil || slices.Contains([]string{rolloutspec.Completed, rolloutspec.RolledBack, rolloutspec.Halted, rolloutspec.Canceled}, now.State) {
			return fmt.Errorf("rollout %s is %s at stage %d, not %s: %s %q", now.ID, now.State, now.Stage+1, want, now.Reason, now.Notes)
		}
		victim := slices.IndexFunc(x.Cluster.Nodes(), func(n *devcluster.Node) bool { return n.ID == now.Node })
		if victim >= 0 && now.Stage >= struck && struck < stages {
			struck, x.kills = now.Stage+1, x.kills+1
			retry.Wait(ctx, x.upTo(200*time.Millisecond))
			if err = x.killOne(ctx, victim); err == nil {
				err = x.ready(ctx)
			}
		}
		retry.Wait(ctx, 50*time.Millisecond)
		_ = anyNode(ctx, x.nodes(), func(ctx context.Context, cl *client.Client) error { // it is asked again
			next, err := cl.Rollout(ctx, now.ID)
			if err == nil {
				now = next
			}
			return err
		})
	}
	return err
}
