package api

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

	"github.com/sluice-iot/sluice/auth"
	executions "github.com/sluice-iot/sluice/device/jobs"
	"github.com/sluice-iot/sluice/jobs"
)

// Jobs has devices do things. It is implemented by *jobs.Service, which says what the methods do.
type Jobs interface {
	Create(ctx context.Context, spec jobs.Spec) (jobs.Job, error)
	Get(ctx context.Context, id string) (jobs.Job, error)
	List(ctx context.Context, after string, limit int) ([]jobs.Job, error)
	Pause(ctx context.Context, id, reason string) error
	Resume(ctx context.Context, id string) error
	Advance(ctx context.Context, id string, to int) error
	SetRate(ctx context.Context, id string, rate jobs.Rate) error
	Cancel(ctx context.Context, id, reason string, force bool) error
	Delete(ctx context.Context, id string, force bool) error
	Executions(ctx context.Context, id string, q jobs.Selection) ([]executions.Execution, error)
	OfDevice(ctx context.Context, device string) ([]executions.Execution, error)
	CancelExecution(ctx context.Context, id, device string, force bool) error
	Answer(ctx context.Context, c *jobs.Call) (*jobs.Reply, error)
}

const (
	// JobsLimitMax bounds a page of jobs.
	JobsLimitMax = 10_000
	// JobExecutionsLimitMax bounds one of executions, which may have 10 KB of details each.
	JobExecutionsLimitMax = 10_000
	// jobBytesMax bounds the file of a job: 100,000 ARNs fit.
	jobBytesMax = 16 << 20
	// jobWait is how long an act on a job may take: a pause hides it from a million devices in that time.
	jobWait = 50 * time.Second
)

// JobList answers GET /api/v1/jobs.
type JobList struct {
	Jobs []jobs.Job `json:"jobs"`
	Next string     `json:"next,omitempty"`
}

// CreatedJob answers POST /api/v1/jobs.
type CreatedJob struct {
	jobs.Job
	Notes []string `json:"notes,omitempty" doc:"what a file of AWS has that means nothing here"`
}

// JobExecution is what one device has to do with one job.
type JobExecution struct {
	Job        string            `json:"job"`
	Device     string            `json:"device"`
	Status     string            `json:"status" enum:"WAITING,HELD,QUEUED,IN_PROGRESS,CONFIRMING,SUCCEEDED,FAILED,REJECTED,TIMED_OUT,CANCELED,REMOVED"`
	Attempt    int               `json:"attempt" doc:"from 1; the executionNumber of AWS"`
	Version    int64             `json:"version"`
	QueuedAt   Time              `json:"queued_at,omitempty"`
	StartedAt  Time              `json:"started_at,omitempty"`
	UpdatedAt  Time              `json:"updated_at"`
	TimesOutAt Time              `json:"times_out_at,omitempty"`
	Behind     string            `json:"behind,omitempty" doc:"the job that is first in the queue of the device"`
	Reason     string            `json:"reason,omitempty" doc:"why it has ended, unless the device has ended it"`
	Details    map[string]string `json:"details,omitempty" doc:"statusDetails of the device"`
	Earlier    *JobExecution     `json:"earlier,omitempty" doc:"the attempt before"`
}

// JobExecutionList answers GET /api/v1/jobs/{job}/executions and /api/v1/devices/{id}/jobs.
type JobExecutionList struct {
	Executions []JobExecution `json:"executions"`
	Next       string         `json:"next,omitempty"`
}

func jobExecution(e *executions.Execution) JobExecution {
	out := JobExecution{
		Job: e.Job, Device: e.Device, Status: e.Status.String(), Attempt: e.Number, Version: e.Version, Behind: e.Behind, Reason: e.Reason,
		QueuedAt: Time(e.QueuedAt), StartedAt: Time(e.StartedAt), UpdatedAt: Time(e.UpdatedAt), TimesOutAt: Time(e.TimesOutAt),
	}
	_ = json.Unmarshal(e.Details, &out.Details) // there are none, or they are texts
	if e.Earlier != nil {
		out.Earlier = new(jobExecution(e.Earlier))
	}
	return out
}

func jobExecutions(list []executions.Execution, next string) JobExecutionList {
	out := JobExecutionList{make([]JobExecution, len(list)), next}
	for i := range list {
		out.Executions[i] = jobExecution(&list[i])
	}
	return out
}

func jobError(err error) error {
	switch {
	case errors.Is(err, jobs.ErrConflict):
		return newProblem(http.StatusConflict, "%v", err)
	case errors.Is(err, ErrNotFound):
		return newProblem(http.StatusNotFound, "%v: GET /api/v1/jobs, or sluice job list, shows what there is", err)
	}
	return err
}

func (s *Server) jobRoutes(mux *http.ServeMux) {
	if s.backend.Jobs == nil {
		return
	}
	job := pathParam("job", "id of the job")
	spec := s.huma.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[jobs.Spec](), true, "Spec")
	s.plain(mux, auth.Operator, huma.Operation{
		OperationID: "create-job", Method: http.MethodPost, Path: "/api/v1/jobs", Summary: "Have devices do something",
		Description: "The body may also be what CreateJob of AWS IoT Core takes. The same job again changes nothing; another one with its id is refused with 409.",
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: spec}}},
		Responses:   map[string]*huma.Response{"200": jsonResponse[CreatedJob](s, "The job, whose first devices have it")},
	}, s.createJob)
	register(s, auth.Viewer, huma.Operation{
		OperationID: "jobs", Method: http.MethodGet, Path: "/api/v1/jobs", Summary: "Jobs by id, with their progress", Parameters: pageParams(JobsLimitMax), DefaultStatus: http.StatusOK,
	}, s.listJobs)
	register(s, auth.Viewer, huma.Operation{
		OperationID: "job", Method: http.MethodGet, Path: "/api/v1/jobs/{job}", Summary: "A job, its progress, and what it waits for", Parameters: []*huma.Param{job}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (jobs.Job, error) {
		j, err := s.backend.Jobs.Get(ctx, p.path("job"))
		return j, jobError(err)
	})
	register(s, auth.Viewer, huma.Operation{
		OperationID: "job-executions", Method: http.MethodGet, Path: "/api/v1/jobs/{job}/executions", Summary: "The executions of a job, by device", DefaultStatus: http.StatusOK,
		Parameters: append([]*huma.Param{job, queryParam("status", "only those with this one, such as FAILED", stringSchema())}, pageParams(JobExecutionsLimitMax)...),
	}, s.listJobExecutions)
	register(s, auth.Viewer, huma.Operation{
		OperationID: "device-jobs", Method: http.MethodGet, Path: "/api/v1/devices/{id}/jobs", Summary: "The executions of a device, the oldest job first",
		Parameters: []*huma.Param{pathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (JobExecutionList, error) {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return JobExecutionList{}, err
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
		s.act(auth.Operator, op, func(ctx context.Context, p *params) error {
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
	reason := queryParam("reason", "for others to read", stringSchema())
	force := queryParam("force", "also what is in progress", &huma.Schema{Type: huma.TypeBoolean})
	add("pause-job", http.MethodPost, "/pause", "Stop a rollout, and hide from devices what is queued; what is in progress goes on", []*huma.Param{reason},
		func(p *params, id string) func(context.Context) error {
			return func(ctx context.Context) error { return service.Pause(ctx, id, p.query.Get("reason")) }
		})
	add("resume-job", http.MethodPost, "/resume", "End the pause of a job", nil, func(_ *params, id string) func(context.Context) error {
		return func(ctx context.Context) error { return service.Resume(ctx, id) }
	})
	add("advance-job", http.MethodPost, "/advance", "Let a rollout go on to a stage", []*huma.Param{queryParam("to", "from 0; as many as there are stages is all devices", whole)},
		func(p *params, id string) func(context.Context) error {
			to := p.needed("to")
			return func(ctx context.Context) error { return service.Advance(ctx, id, to) }
		})
	add("set-job-rate", http.MethodPost, "/rate", "Change the rate of a rollout", []*huma.Param{queryParam("per_minute", "devices; 0 is no limit", whole)},
		func(p *params, id string) func(context.Context) error {
			rate := jobs.Rate{PerMinute: p.needed("per_minute")}
			return func(ctx context.Context) error { return service.SetRate(ctx, id, rate) }
		})
	add("cancel-job", http.MethodPost, "/cancel", "End the executions of a job that have not begun", []*huma.Param{reason, force}, func(p *params, id string) func(context.Context) error {
		force := p.forced()
		return func(ctx context.Context) error { return service.Cancel(ctx, id, p.query.Get("reason"), force) }
	})
	add("cancel-job-execution", http.MethodPost, "/executions/{id}/cancel", "End the execution on one device", []*huma.Param{pathParam("id", "device"), force},
		func(p *params, id string) func(context.Context) error {
			device, force := p.pathDevice(), p.forced()
			return func(ctx context.Context) error { return service.CancelExecution(ctx, id, device, force) }
		})
	add("delete-job", http.MethodDelete, "", "Remove a job that has ended, with its executions", []*huma.Param{force}, func(p *params, id string) func(context.Context) error {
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
		p.problem("%s %q is no whole number: give one", name, p.query.Get(name))
	}
	return n
}

func (s *Server) createJob(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	text, err := s.readDocument(r, jobBytesMax, "the body is empty: send a job in JSON")
	if err != nil {
		return err
	}
	if len(text) > jobBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "the job has more than %d MiB: make a group of its devices", jobBytesMax>>20)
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
	_ = marshalBody(w, CreatedJob{job, notes}) // the client is gone if this fails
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

func (s *Server) listJobs(ctx context.Context, p *params) (JobList, error) {
	limit := p.limit(JobsLimitMax)
	list, next, err := listed(ctx, s, p, limit, p.behindID(), func(ctx context.Context, after string) ([]jobs.Job, error) {
		return s.backend.Jobs.List(ctx, after, limit+1)
	}, func(j *jobs.Job) string { return encodeDeviceCursor(j.ID) })
	return JobList{notNil(list), next}, err
}

func (s *Server) listJobExecutions(ctx context.Context, p *params) (JobExecutionList, error) {
	limit := p.limit(JobExecutionsLimitMax)
	status, err := executions.ParseStatus(p.query.Get("status"))
	if err != nil {
		p.problem("%v", err)
	}
	list, next, err := listed(ctx, s, p, limit, jobs.Selection{Status: status, After: p.behindID(), Limit: limit + 1}, func(ctx context.Context, q jobs.Selection) ([]executions.Execution, error) {
		return s.backend.Jobs.Executions(ctx, p.path("job"), q)
	}, func(e *executions.Execution) string { return encodeDeviceCursor(e.Device) })
	return jobExecutions(list, next), jobError(err)
}
