package node

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
)

// firmwareFleet implements firmware.Fleet.
type firmwareFleet struct{ n *node }

func (f firmwareFleet) Executions(ctx context.Context, id string) ([]jobstate.Execution, error) {
	return f.n.jobs.OfDevice(ctx, id)
}

func (f firmwareFleet) Document(ctx context.Context, id, job string) ([]byte, error) {
	a, err := f.n.jobs.Ask(ctx, jobstate.Request{Op: jobstate.Describe, Device: id, Job: job})
	return a.Document, err
}

func (f firmwareFleet) Profile(ctx context.Context, id string) (firmware.Profile, error) {
	d, err := f.n.router.Device(ctx, id)
	if errors.Is(err, device.ErrNotFound) {
		return firmware.Profile{}, nil
	}
	p := firmware.Profile{Blocked: d.Life != nil && (d.Life.State == "suspended" || d.Life.State == "retired"), Attributes: map[string]string{}}
	for _, a := range d.Attributes {
		p.Attributes[a.Key] = a.Value
	}
	return p, err
}

func (f firmwareFleet) Installs(job string) (*manifest.Artefact, string) {
	return f.n.updates.rollouts.Installs(job)
}
