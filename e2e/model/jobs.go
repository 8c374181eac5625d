package model

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
)

// jobKind is the status of a job together with that of its executions, which are in other shards.
const (
	jobKind     = "job"
	jobQueued   = "IN_PROGRESS QUEUED QUEUED"
	jobCanceled = "CANCELED"
	// jobsQueuedMax bounds the work of the cluster, which polls open jobs.
	jobsQueuedMax = 3
)

// writeJob creates a job for two devices, or cancels the oldest one.
func (w *writer) writeJob(ctx context.Context) error {
	if queued := w.model.keys(jobKind, jobQueued); len(queued) >= jobsQueuedMax {
		return w.set(ctx, queued[0], jobCanceled, func(ctx context.Context, cl *client.Client) error {
			if j, err := cl.Job(ctx, queued[0].name); err != nil || j.Status == jobCanceled {
				return err
			}
			return cl.CancelJob(ctx, queued[0].name, "", true)
		})
	}
	n := w.unique()
	spec := jobspec.Spec{
		ID: fmt.Sprintf("job-%06d", n), Document: []byte(`{"operation":"reboot"}`),
		Targets: targetspec.Set{IDs: []string{fmt.Sprint("agent-", n, "a"), fmt.Sprint("agent-", n, "b")}},
	}
	return w.set(ctx, key{kind: jobKind, name: spec.ID}, jobQueued, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.CreateJob(ctx, spec)
		return err
	})
}

func (r *run) readJobs(ctx context.Context, cl *client.Client, into observed) error {
	for j, err := range cl.Jobs(ctx) {
		if err != nil {
			return err
		}
		value := j.Status
		for e, err := range cl.JobExecutions(ctx, j.ID, "") {
			if err != nil {
				return err
			}
			if j.Status != jobCanceled || e.Status != jobCanceled { // a job can be canceled before it has executions
				value += " " + e.Status
			}
		}
		into.add(key{kind: jobKind, name: j.ID}, value)
	}
	return nil
}
