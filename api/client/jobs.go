package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func jobPath(id string) string { return "/api/v1/jobs/" + url.PathEscape(id) }

// CreateJob makes a job, or returns it if there is one of the same spec; v1.ErrConflict if another one has its id. jobs.Parse makes
// a spec of a file of AWS IoT Core.
func (c *Client) CreateJob(ctx context.Context, spec v1.JobSpec) (v1.Job, error) {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false) // devices get the document as it is
	if err := enc.Encode(spec); err != nil {
		return v1.Job{}, fmt.Errorf("encode job %s: %w", spec.ID, err)
	}
	return ask[v1.Job](ctx, c, &call{method: http.MethodPost, path: "/api/v1/jobs", body: body.Bytes(), header: http.Header{"Content-Type": {"application/json"}}})
}

// Job is one with its progress, and what it waits for; v1.ErrNotFound when there is none.
func (c *Client) Job(ctx context.Context, id string) (v1.Job, error) {
	return get[v1.Job](ctx, c, jobPath(id), nil)
}

// Jobs walks all jobs in the order of their ids, without their documents.
func (c *Client) Jobs(ctx context.Context) iter.Seq2[v1.Job, error] {
	return walk(func(cursor string) ([]v1.Job, string, error) {
		l, err := get[v1.JobList](ctx, c, "/api/v1/jobs", listValues(v1.ReadingsLimitDefault, cursor, time.Time{}, time.Time{}))
		return l.Jobs, l.Next, err
	})
}

// JobExecutions walks those of a job that have a status ("" is any), in the order of device ids.
func (c *Client) JobExecutions(ctx context.Context, id, status string) iter.Seq2[v1.JobExecution, error] {
	return walk(func(cursor string) ([]v1.JobExecution, string, error) {
		v := listValues(v1.JobExecutionsLimitMax, cursor, time.Time{}, time.Time{})
		if status != "" {
			v.Set("status", status)
		}
		l, err := get[v1.JobExecutionList](ctx, c, jobPath(id)+"/executions", v)
		return l.Executions, l.Next, err
	})
}

// DeviceJobs lists the executions of a device, the oldest job first.
func (c *Client) DeviceJobs(ctx context.Context, device string) ([]v1.JobExecution, error) {
	l, err := get[v1.JobExecutionList](ctx, c, "/api/v1/devices/"+url.PathEscape(device)+"/jobs", nil)
	return l.Executions, err
}

func (c *Client) actOnJob(ctx context.Context, method, path string, query url.Values) error {
	_, err := ask[struct{}](ctx, c, &call{method: method, path: path, query: query})
	return err
}

// PauseJob stops a rollout, and hides from devices what is queued. What is in progress goes on.
func (c *Client) PauseJob(ctx context.Context, id, reason string) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/pause", url.Values{"reason": {reason}})
}

// ResumeJob ends a pause.
func (c *Client) ResumeJob(ctx context.Context, id string) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/resume", nil)
}

// AdvanceJob lets a rollout go on to a stage, counted from 0; behind the last one are all devices.
func (c *Client) AdvanceJob(ctx context.Context, id string, to int) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/advance", url.Values{"to": {strconv.Itoa(to)}})
}

// SetJobRate changes how many devices get a job in a minute; 0 is no limit.
func (c *Client) SetJobRate(ctx context.Context, id string, perMinute int) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/rate", url.Values{"per_minute": {strconv.Itoa(perMinute)}})
}

// CancelJob ends the executions that have not begun, and with force those in progress too.
func (c *Client) CancelJob(ctx context.Context, id, reason string, force bool) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/cancel", url.Values{"reason": {reason}, "force": {strconv.FormatBool(force)}})
}

// CancelJobExecution does so on one device.
func (c *Client) CancelJobExecution(ctx context.Context, id, device string, force bool) error {
	return c.actOnJob(ctx, http.MethodPost, jobPath(id)+"/executions/"+url.PathEscape(device)+"/cancel", url.Values{"force": {strconv.FormatBool(force)}})
}

// DeleteJob removes a job with its executions; one that has not ended only with force.
func (c *Client) DeleteJob(ctx context.Context, id string, force bool) error {
	return c.actOnJob(ctx, http.MethodDelete, jobPath(id), url.Values{"force": {strconv.FormatBool(force)}})
}
