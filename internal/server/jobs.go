package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
)

// Jobs has devices do things. It is implemented by *jobs.Service, which says what the methods do.
type Jobs interface {
	Create(ctx context.Context, spec jobspec.Spec) (jobspec.Job, error)
	Get(ctx context.Context, id string) (jobspec.Job, error)
	List(ctx context.Context, after string, limit int) ([]jobspec.Job, error)
	Pause(ctx context.Context, id, reason string) error
	Resume(ctx context.Context, id string) error
	Advance(ctx context.Context, id string, to int) error
	SetRate(ctx context.Context, id string, rate jobspec.Rate) error
	Cancel(ctx context.Context, id, reason string, force bool) error
	Delete(ctx context.Context, id string, force bool) error
	Executions(ctx context.Context, id string, q jobs.Selection) ([]jobstate.Execution, error)
	OfDevice(ctx context.Context, device string) ([]jobstate.Execution, error)
	CancelExecution(ctx context.Context, id, device string, force bool) error
	Answer(ctx context.Context, c *jobs.Call) (*jobs.Reply, error)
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
	case errors.Is(err, jobs.ErrConflict):
		return newProblem(http.StatusConflict, "%v", err)
	case errors.Is(err, device.ErrNoMemory):
		return newProblem(http.StatusInsufficientStorage, "%v", err)
	case errors.Is(err, v1.ErrNotFound):
		return newProblem(http.StatusNotFound, "%v: list jobs with GET /api/v1/jobs or sluice job list", err)
	}
	return err
}

func (s *Server) jobRoutes(mux *http.ServeMux) {
	if s.backend.Jobs == nil {
		return
	}
	job := pathParam("job", "job id")
	spec := s.huma.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[jobspec.Spec](), true, "Spec")
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "create-job", Method: http.MethodPost, Path: "/api/v1/jobs", Summary: "Create a job",
		Description: "Also accepts an AWS IoT Core CreateJob request body. Resubmitting an identical job has no effect; a different job with the same id returns 409.",
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: spec}}},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.CreatedJob](s, "The job, already queued for its first devices")},
	}, s.createJob)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "jobs", Method: http.MethodGet, Path: "/api/v1/jobs", Summary: "List jobs with their progress, ordered by id", Parameters: pageParams(v1.JobsLimitMax), DefaultStatus: http.StatusOK,
	}, s.listJobs)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "job", Method: http.MethodGet, Path: "/api/v1/jobs/{job}", Summary: "Get a job with its progress and reasons for waiting", Parameters: []*huma.Param{job}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (jobspec.Job, error) {
		j, err := s.backend.Jobs.Get(ctx, p.path("job"))
		return j, jobError(err)
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "job-executions", Method: http.MethodGet, Path: "/api/v1/jobs/{job}/executions", Summary: "List a job's executions by device", DefaultStatus: http.StatusOK,
		Parameters: append([]*huma.Param{job, queryParam("status", "filter by status, such as FAILED", stringSchema())}, pageParams(v1.JobExecutionsLimitMax)...),
	}, s.listJobExecutions)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-jobs", Method: http.MethodGet, Path: "/api/v1/devices/{id}/jobs", Summary: "List a device's job executions, oldest job first",
		Parameters: []*huma.Param{pathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.JobExecutionList, error) {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return v1.JobExecutionList{}, err
		}
		list, err := s.backend.Jobs.OfDevice(ctx, id)
		return jobExecutions(list, ""), err
	})
	s.jobActs(job)
	s.thingJobRoutes(mux)
}

// jobAct reads its parameters, and returns what is to be done if they are good.
type jobAct func(p *params, id string) func(context.Context) error

func (s *Server) jobActs(job *huma.Param) {
	add := func(id, method, path, summary string, parameters []*huma.Param, act jobAct) {
		op := huma.Operation{OperationID: id, Method: method, Path: "/api/v1/jobs/{job}" + path, Summary: summary, Parameters: append([]*huma.Param{job}, parameters...)}
		s.act(rbac.Operator, op, func(ctx context.Context, p *params) error {
			do := act(p, p.path("job"))
			if err := p.err(); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, jobWait)
			defer cancel()
			return jobError(do(ctx))
		})
	}
	service, whole := s.backend.Jobs, &huma.Schema{Type: huma.TypeInteger}
	reason := queryParam("reason", "human-readable reason", stringSchema())
	force := queryParam("force", "include executions in progress", &huma.Schema{Type: huma.TypeBoolean})
	add("pause-job", http.MethodPost, "/pause", "Pause a job, hiding queued executions from devices; executions in progress continue", []*huma.Param{reason},
		func(p *params, id string) func(context.Context) error {
			return func(ctx context.Context) error { return service.Pause(ctx, id, p.query.Get("reason")) }
		})
	add("resume-job", http.MethodPost, "/resume", "Resume a job", nil, func(_ *params, id string) func(context.Context) error {
		return func(ctx context.Context) error { return service.Resume(ctx, id) }
	})
	add("advance-job", http.MethodPost, "/advance", "Advance a job to a stage", []*huma.Param{queryParam("to", "zero-based stage index; the number of stages selects all devices", whole)},
		func(p *params, id string) func(context.Context) error {
			to := p.needed("to")
			return func(ctx context.Context) error { return service.Advance(ctx, id, to) }
		})
	add("set-job-rate", http.MethodPost, "/rate", "Set a job's rollout rate", []*huma.Param{queryParam("per_minute", "devices per minute; 0 is unlimited", whole)},
		func(p *params, id string) func(context.Context) error {
			rate := jobspec.Rate{PerMinute: p.needed("per_minute")}
			return func(ctx context.Context) error { return service.SetRate(ctx, id, rate) }
		})
	add("cancel-job", http.MethodPost, "/cancel", "Cancel a job's executions that have not started", []*huma.Param{reason, force}, func(p *params, id string) func(context.Context) error {
		force := p.forced()
		return func(ctx context.Context) error { return service.Cancel(ctx, id, p.query.Get("reason"), force) }
	})
	add("cancel-job-execution", http.MethodPost, "/executions/{id}/cancel", "Cancel a job's execution on one device", []*huma.Param{pathParam("id", "device"), force},
		func(p *params, id string) func(context.Context) error {
			device, force := p.pathDevice(), p.forced()
			return func(ctx context.Context) error { return service.CancelExecution(ctx, id, device, force) }
		})
	add("delete-job", http.MethodDelete, "", "Delete a finished job and its executions", []*huma.Param{force}, func(p *params, id string) func(context.Context) error {
		force := p.forced()
		return func(ctx context.Context) error { return service.Delete(ctx, id, force) }
	})
}

func (p *params) forced() bool {
	force := p.boolean("force")
	return force != nil && *force
}

// needed is a whole number that has to be given.
func (p *params) needed(name string) int {
	n, err := strconv.Atoi(p.query.Get(name))
	if err != nil {
		p.problem("invalid %s %q: use an integer", name, p.query.Get(name))
	}
	return n
}

func (s *Server) createJob(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	text, err := s.readDocument(r, jobBytesMax, "request body is empty: send a job as JSON")
	if err != nil {
		return err
	}
	if len(text) > jobBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "the job exceeds %d MiB: target a group instead of listing devices", jobBytesMax>>20)
	}
	spec, notes, err := jobs.Parse([]byte(text), nil)
	if err != nil {
		return err
	}
	details := map[string]string{"job": fmt.Sprintf("%.64s", spec.ID), "targets": fmt.Sprintf("%.500s", spec.Targets)}
	if spec.After != nil {
		details["targets"] = fmt.Sprintf("devices of job %.64s", spec.After.Job)
	}
	infoOf(r.Context()).entry.Detail(details)
	ctx, cancel := context.WithTimeout(r.Context(), jobWait)
	defer cancel()
	job, err := s.backend.Jobs.Create(ctx, spec)
	if err != nil {
		return jobError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = marshalBody(w, v1.CreatedJob{Job: job, Notes: notes}) // the client is gone if this fails
	return nil
}

// behindID reads the cursor of a list in the order of ids.
func (p *params) behindID() string {
	if p.query.Get("cursor") == "" {
		return ""
	}
	id, err := decodeDeviceCursor(p.query.Get("cursor"))
	if err != nil {
		p.problem("%v", err)
	}
	return id
}

func (s *Server) listJobs(ctx context.Context, p *params) (v1.JobList, error) {
	limit := p.limit(v1.JobsLimitMax)
	list, next, err := listed(ctx, s, p, limit, p.behindID(), func(ctx context.Context, after string) ([]jobspec.Job, error) {
		return s.backend.Jobs.List(ctx, after, limit+1)
	}, func(j *jobspec.Job) string { return encodeDeviceCursor(j.ID) })
	return v1.JobList{Jobs: notNil(list), Next: next}, err
}

func (s *Server) listJobExecutions(ctx context.Context, p *params) (v1.JobExecutionList, error) {
	limit := p.limit(v1.JobExecutionsLimitMax)
	status, err := jobstate.ParseStatus(p.query.Get("status"))
	if err != nil {
		p.problem("%v", err)
	}
	list, next, err := listed(ctx, s, p, limit, jobs.Selection{Status: status, After: p.behindID(), Limit: limit + 1}, func(ctx context.Context, q jobs.Selection) ([]jobstate.Execution, error) {
		return s.backend.Jobs.Executions(ctx, p.path("job"), q)
	}, func(e *jobstate.Execution) string { return encodeDeviceCursor(e.Device) })
	return jobExecutions(list, next), jobError(err)
}
