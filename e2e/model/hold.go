package model

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// checkRestoredHold comes before anybody has resumed a restored cluster: none of its jobs may be offered, since the model may have
// canceled them after the backup.
func (r *run) checkRestoredHold(ctx context.Context, cl *client.Client) error {
	held, err := cl.Hold(ctx)
	if err != nil {
		return err
	}
	for job, err := range cl.Jobs(ctx) {
		if err != nil {
			return err
		}
		if job.Status == jobCanceled || held.Active && job.CreatedAt.UnixMicro() > int64(held.Since) {
			continue
		}
		if !slices.ContainsFunc(held.Items, func(item v1.HeldItem) bool { return item.Kind == "job" && item.Name == job.ID }) {
			return permanent{fmt.Errorf("the restored job %s is not on hold", job.ID)}
		}
		if err := r.checkNotOffered(ctx, job.ID); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) checkNotOffered(ctx context.Context, job string) error {
	device := "agent-" + strings.TrimLeft(strings.TrimPrefix(job, "job-"), "0") + "a"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.anyNode().URL()+"/things/"+device+"/jobs", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("ask for the jobs of %s: %s: %s", device, response.Status, body)
	}
	if strings.Contains(string(body), job) {
		return permanent{fmt.Errorf("%s is offered the restored job %s", device, job)}
	}
	return nil
}

// resumeHold responds to the alarm about a hold, as an operator does who wants all restored jobs.
func (r *run) resumeHold(ctx context.Context, cl *client.Client, st *v1.Status) error {
	if r.keepsHold || !slices.ContainsFunc(st.AlarmDetails, func(a alarm.Alarm) bool { return a.Code == alarm.DevicesOnHold }) {
		return nil
	}
	held, err := cl.Hold(ctx)
	if err == nil {
		_, err = cl.Resume(ctx, v1.ResumeRequest{Since: held.Since})
	}
	return err
}

// resumeOutside ends a hold that pauses connectors or a bucket, which later steps wait for.
func resumeOutside(ctx context.Context, cl *client.Client) error {
	held, err := cl.Hold(ctx)
	if err == nil && held.Totals[holdstate.KindSource]+held.Totals[holdstate.KindSink]+held.Totals[holdstate.KindBucket] > 0 {
		_, err = cl.Resume(ctx, v1.ResumeRequest{Since: held.Since})
	}
	return err
}
