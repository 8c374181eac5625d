package model

import (
	"context"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// deletionKind is the record of a deletion, which outlives the device.
const deletionKind = "deletion"

// deleteDevice deletes a device and a pair of tanks with their data, and registers them again. It does not wait until the rows are erased.
func (r *run) deleteDevice(ctx context.Context, i int) error {
	r.everDeleted[devices[i]] = true
	// The model needs to know which writes precede the deletion.
	if err := r.pauseLoad(); err != nil {
		return err
	}
	if r.hasMarks() {
		for _, t := range tanks[i%2*2:][:2] {
			if err := r.deleteAndRegister(ctx, t.id); err != nil {
				return err
			}
		}
	}
	return r.deleteAndRegister(ctx, devices[i])
}

func (r *run) deleteAndRegister(ctx context.Context, device string) error {
	err := r.set(ctx, key{kind: deletionKind, name: device}, present, func(ctx context.Context, cl *client.Client) error {
		return cl.DeleteDeviceData(ctx, device)
	})
	if err != nil {
		return err
	}
	r.model.deleteDevice(device)
	return r.register(ctx, device)
}

func (r *run) readDeletions(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Deletions(ctx, ""), func(d v1.Deletion) {
		value := present
		if len(d.Left) > 0 && (r.erasesTier || !slices.Equal(d.Left, []string{"bucket"})) {
			value = "rows left in " + strings.Join(d.Left, ", ")
		}
		into.add(key{kind: deletionKind, name: d.Device}, value)
	})
}
