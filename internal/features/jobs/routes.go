package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of jobs to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.jobRoutes()

	s.Admit(httpapi.Reading(httpapi.ByPath), "GET", httpapi.DevicePath+"/jobs")
}

const (
	// jobBytesMax bounds the file of a job: 100,000 ARNs fit.
	jobBytesMax = 16 << 20
	// jobWait is how long an act on a job may take: a pause hides it from a million devices in that time.
	jobWait = 50 * time.Second
)

func jobExecution(e *jobstate.Execution) v1.JobExecution {
	out := v1.JobExecution{
		Job: e.Job, Device: e.Device, Status: e.Status.String(), Attempt: e.Number, Version: e.Version, Behind: e.Behind, Reason: e.Reason,
		QueuedAt: v1.Time(e.QueuedAt), StartedAt: v1.Time(e.StartedAt), UpdatedAt: v1.Time(e.UpdatedAt), TimesOutAt: v1.Time(e.TimesOutAt),
	}
	_ = json.Unmarshal(e.Details, &out.Details) // there are none, or they are texts
	if e.Earlier != nil {
		out.Earlier = new(jobExecution(e.Earlier))
	}
	return out
}

func jobExecutions(list []jobstate.Execution, next string) v1.JobExecutionList {
	out := v1.JobExecutionList{Executions: make([]v1.JobExecution, len(list)), Next: next}
	for i := range list {
		out.Executions[i] = jobExecution(&list[i])
	}
	return out
}

func jobError(err error) error {
	switch {
	case errors.Is(err, ErrConflict):
		return httpapi.Problemf(http.StatusConflict, "%v", err)
	case errors.Is(err, device.ErrNoMemory):
		return httpapi.Problemf(http.StatusInsufficientStorage, "%v", err)
	case errors.Is(err, v1.ErrNotFound):
		return httpapi.Problemf(http.StatusNotFound, "%v: list jobs with GET /api/v1/jobs or sluice job list", err)
	}
	return err
}

func (s *routes) jobRoutes() {
	job := httpapi.PathParam("job", "job id")
	spec := s.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[jobspec.Spec](), true, "Spec")
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "create-job", Method: http.MethodPost, Path: "/api/v1/jobs", Summary: "Create a job",
		Description: "Also accepts an AWS IoT Core CreateJob request body. Resubmitting an identical job has no effect; a different job with the same id returns 409.",
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: spec}}},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.CreatedJob](s.Server, "The job, already queued for its first devices")},
	}, s.createJob)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "jobs", Method: http.MethodGet, Path: "/api/v1/jobs", Summary: "List jobs with their progress, ordered by id", Parameters: httpapi.PageParams(v1.JobsLimitMax), DefaultStatus: http.StatusOK,
	}, s.listJobs)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "job", Method: http.MethodGet, Path: "/api/v1/jobs/{job}", Summary: "Get a job with its progress and reasons for waiting", Parameters: []*huma.Param{job}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (jobspec.Job, error) {
		j, err := s.service.Get(ctx, p.Path("job"))
		return j, jobError(err)
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "job-executions", Method: http.MethodGet, Path: "/api/v1/jobs/{job}/executions", Summary: "List a job's executions by device", DefaultStatus: http.StatusOK,
		Parameters: append([]*huma.Param{job, httpapi.QueryParam("status", "filter by status, such as FAILED", httpapi.StringSchema())}, httpapi.PageParams(v1.JobExecutionsLimitMax)...),
	}, s.listJobExecutions)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-jobs", Method: http.MethodGet, Path: "/api/v1/devices/{id}/jobs", Summary: "List a device's job executions, oldest job first",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.JobExecutionList, error) {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return v1.JobExecutionList{}, err
		}
		list, err := s.service.OfDevice(ctx, id)
		return jobExecutions(list, ""), err
	})
	s.jobActs(job)
	s.thingJobRoutes()
}

// jobAct reads its parameters, and returns what is to be done if they are good.
type jobAct func(p *httpapi.Params, id string) func(context.Context) error

func (s *routes) jobActs(job *huma.Param) {
	add := func(id, method, path, summary string, parameters []*huma.Param, act jobAct) {
		op := huma.Operation{OperationID: id, Method: method, Path: "/api/v1/jobs/{job}" + path, Summary: summary, Parameters: append([]*huma.Param{job}, parameters...)}
		s.RegisterAction(rbac.Operator, op, func(ctx context.Context, p *httpapi.Params) error {
			do := act(p, p.Path("job"))
			if err := p.Err(); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, jobWait)
			defer cancel()
			return jobError(do(ctx))
		})
	}
	service, whole := s.service, &huma.Schema{Type: huma.TypeInteger}
	reason := httpapi.QueryParam("reason", "human-readable reason", httpapi.StringSchema())
	force := httpapi.QueryParam("force", "include executions in progress", &huma.Schema{Type: huma.TypeBoolean})
	add("pause-job", http.MethodPost, "/pause", "Pause a job, hiding queued executions from devices; executions in progress continue", []*huma.Param{reason},
		func(p *httpapi.Params, id string) func(context.Context) error {
			return func(ctx context.Context) error { return service.Pause(ctx, id, p.Query.Get("reason")) }
		})
	add("resume-job", http.MethodPost, "/resume", "Resume a job", nil, func(_ *httpapi.Params, id string) func(context.Context) error {
		return func(ctx context.Context) error { return service.Resume(ctx, id) }
	})
	add("advance-job", http.MethodPost, "/advance", "Advance a job to a stage", []*huma.Param{httpapi.QueryParam("to", "zero-based stage index; the number of stages selects all devices", whole)},
		func(p *httpapi.Params, id string) func(context.Context) error {
			to := p.RequiredInt("to")
			return func(ctx context.Context) error { return service.Advance(ctx, id, to) }
		})
	add("set-job-rate", http.MethodPost, "/rate", "Set a job's rollout rate", []*huma.Param{httpapi.QueryParam("per_minute", "devices per minute; 0 is unlimited", whole)},
		func(p *httpapi.Params, id string) func(context.Context) error {
			rate := jobspec.Rate{PerMinute: p.RequiredInt("per_minute")}
			return func(ctx context.Context) error { return service.SetRate(ctx, id, rate) }
		})
	add("cancel-job", http.MethodPost, "/cancel", "Cancel a job's executions that have not started", []*huma.Param{reason, force}, func(p *httpapi.Params, id string) func(context.Context) error {
		force := p.Forced()
		return func(ctx context.Context) error { return service.Cancel(ctx, id, p.Query.Get("reason"), force) }
	})
	add("cancel-job-execution", http.MethodPost, "/executions/{id}/cancel", "Cancel a job's execution on one device", []*huma.Param{httpapi.PathParam("id", "device"), force},
		func(p *httpapi.Params, id string) func(context.Context) error {
			device, force := p.PathDevice(), p.Forced()
			return func(ctx context.Context) error { return service.CancelExecution(ctx, id, device, force) }
		})
	add("delete-job", http.MethodDelete, "", "Delete a finished job and its executions", []*huma.Param{force}, func(p *httpapi.Params, id string) func(context.Context) error {
		force := p.Forced()
		return func(ctx context.Context) error { return service.Delete(ctx, id, force) }
	})
}

func (s *routes) createJob(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	text, err := s.ReadDocument(r, jobBytesMax, "request body is empty: send a job as JSON")
	if err != nil {
		return err
	}
	if len(text) > jobBytesMax {
		return httpapi.Problemf(http.StatusRequestEntityTooLarge, "the job exceeds %d MiB: target a group instead of listing devices", jobBytesMax>>20)
	}
	spec, notes, err := Parse([]byte(text), nil)
	if err != nil {
		return err
	}
	details := map[string]string{"job": fmt.Sprintf("%.64s", spec.ID), "targets": fmt.Sprintf("%.500s", spec.Targets)}
	if spec.After != nil {
		details["targets"] = fmt.Sprintf("devices of job %.64s", spec.After.Job)
	}
	httpapi.AuditDetails(r.Context(), details)
	ctx, cancel := context.WithTimeout(r.Context(), jobWait)
	defer cancel()
	job, err := s.service.Create(ctx, spec)
	if err != nil {
		return jobError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = httpapi.MarshalBody(w, v1.CreatedJob{Job: job, Notes: notes}) // the client is gone if this fails
	return nil
}

func (s *routes) listJobs(ctx context.Context, p *httpapi.Params) (v1.JobList, error) {
	limit := p.Limit(v1.JobsLimitMax)
	list, next, err := httpapi.ListPage(ctx, s.Server, p, limit, p.AfterID(), func(ctx context.Context, after string) ([]jobspec.Job, error) {
		return s.service.List(ctx, after, limit+1)
	}, func(j *jobspec.Job) string { return httpapi.EncodeDeviceCursor(j.ID) })
	return v1.JobList{Jobs: httpapi.NotNil(list), Next: next}, err
}

func (s *routes) listJobExecutions(ctx context.Context, p *httpapi.Params) (v1.JobExecutionList, error) {
	limit := p.Limit(v1.JobExecutionsLimitMax)
	status, err := jobstate.ParseStatus(p.Query.Get("status"))
	if err != nil {
		p.Problemf("%v", err)
	}
	list, next, err := httpapi.ListPage(ctx, s.Server, p, limit, Selection{Status: status, After: p.AfterID(), Limit: limit + 1}, func(ctx context.Context, q Selection) ([]jobstate.Execution, error) {
		return s.service.Executions(ctx, p.Path("job"), q)
	}, func(e *jobstate.Execution) string { return httpapi.EncodeDeviceCursor(e.Device) })
	return jobExecutions(list, next), jobError(err)
}
