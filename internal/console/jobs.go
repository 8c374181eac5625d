package console

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
)

func jobPages() []page {
	return []page{
		{pattern: "GET /jobs", role: rbac.Viewer, title: "Jobs", handle: listJobs},
		{pattern: "GET /jobs/{id}", role: rbac.Viewer, title: "Job", handle: showJob},
		{pattern: "POST /jobs/{id}", role: rbac.Operator, title: "Job", handle: actOnJob},
	}
}

type job struct{ jobspec.Job }

// Open reports whether the job has not ended.
func (j job) Open() bool {
	return j.Status == "SCHEDULED" || j.Status == "IN_PROGRESS" || j.Status == "PAUSED"
}

// Ended counts the executions that have.
func (j job) Ended() int { return j.Progress.Total() - j.Progress.Open() }

// Unsuccessful counts those that the device has not carried out.
func (j job) Unsuccessful() int { return j.Progress.Executed() - j.Progress.Succeeded }

// NextStage is where an advance leads. It is also the present one, counted from 1.
func (j job) NextStage() int { return j.Stage + 1 }

// share is the executions of one status, and their part of a bar of 100.
type share struct {
	Status       string
	Count        int
	Start, Width float64
}

// Begun reports whether the devices have started. The bar leaves out the others.
func (s share) Begun() bool {
	return s.Status != "QUEUED" && s.Status != "HELD" && s.Status != "WAITING"
}

// Shares leave out what there is none of.
func (j job) Shares() (out []share) {
	p, start := j.Progress, 0.0
	for _, s := range []share{
		{Status: "SUCCEEDED", Count: p.Succeeded}, {Status: "FAILED", Count: p.Failed}, {Status: "TIMED_OUT", Count: p.TimedOut},
		{Status: "REJECTED", Count: p.Rejected}, {Status: "CANCELED", Count: p.Canceled}, {Status: "REMOVED", Count: p.Removed},
		{Status: "CONFIRMING", Count: p.Confirming}, {Status: "IN_PROGRESS", Count: p.InProgress},
		{Status: "QUEUED", Count: p.Queued}, {Status: "HELD", Count: p.Held}, {Status: "WAITING", Count: p.Waiting},
	} {
		if s.Count > 0 {
			s.Start, s.Width = start, 100*float64(s.Count)/float64(p.Total())
			start += s.Width
			out = append(out, s)
		}
	}
	return out
}

// listJobs has those first that have not ended, and then the newest.
func listJobs(v *visit) (answer, error) {
	found := latest[job]{below: v.r.URL.Query().Get("cursor")}
	for one, err := range v.api.Jobs(v.ctx()) {
		if err != nil {
			return nil, err
		}
		j := job{one}
		found.add(fmt.Sprintf("%t.%019d.%s", j.Open(), j.CreatedAt.UnixMicro(), j.ID), j)
	}
	var data struct {
		Jobs []job
		Next string
	}
	data.Jobs, data.Next = found.page()
	return view{template: "jobs", data: data}, nil
}

func showJob(v *visit) (answer, error) {
	id, query := v.r.PathValue("id"), v.r.URL.Query()
	var data struct {
		Job        job
		Rollout    *rolloutspec.Rollout // that drives it
		Executions v1.JobExecutionList
		Problem    string
	}
	var err error
	together(
		func() { data.Job.Job, err = v.api.Job(v.ctx(), id) },
		func() {
			var err error
			data.Executions, err = get[v1.JobExecutionList](v, "/api/v1/jobs/"+url.PathEscape(id)+"/executions",
				url.Values{"status": {query.Get("status")}, "cursor": {query.Get("cursor")}, "limit": {strconv.Itoa(rowsMax)}})
			data.Problem = detail(err)
		},
	)
	if data.Job.Owner == "firmware" {
		data.Rollout, _ = get[*rolloutspec.Rollout](v, "/api/v1/firmware/rollouts/"+url.PathEscape(id), nil) // a job that takes one back has another id
	}
	return view{template: "job", title: "Job " + id, data: data}, err
}

func actOnJob(v *visit) (answer, error) {
	id, reason := v.r.PathValue("id"), cmp.Or(v.who.Name, "somebody")+" requested it in the console"
	back := func(done string, err error) (answer, error) {
		return seeOther{to: "/jobs/" + url.PathEscape(id), notice: "Job " + id + " " + done + "."}, err
	}
	switch act := v.r.PostForm.Get("do"); act {
	case "pause":
		return back("is paused", v.api.PauseJob(v.ctx(), id, reason))
	case "resume":
		return back("has resumed", v.api.ResumeJob(v.ctx(), id))
	case "cancel":
		return back("was canceled", v.api.CancelJob(v.ctx(), id, reason, false))
	case "advance": // to a stage, not by one: two who press the button advance it once
		to, err := strconv.Atoi(v.r.PostForm.Get("to"))
		if err != nil {
			return nil, failure(http.StatusBadRequest, "nothing was done: the form does not specify a stage")
		}
		return back("advanced to the next stage", v.api.AdvanceJob(v.ctx(), id, to))
	default:
		return nil, unknownAct(act, "pause, resume, advance or cancel")
	}
}
