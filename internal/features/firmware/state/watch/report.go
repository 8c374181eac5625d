package watch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/cohort"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// suspectsMax devices are named.
	suspectsMax = 10
	// versionsMax are told apart: devices may say anything.
	versionsMax = 64
	// unusualScore is the score from which a reading can open an alert.
	unusualScore = 0.5
)

// Question asks a shard for a [Report]: of the devices of a job, or of targets that have none yet.
type Question struct {
	Job     string
	Targets *targetspec.Set `json:",omitempty"`

	Model, Attribute, Version string // that is rolled out, and where devices report it
	Rules                     cohort.Rules
	Now                       int64 // microseconds
}

// Encode is the question for a query.
func (q Question) Encode() []byte {
	b, _ := json.Marshal(q) // its numbers are finite
	return b
}

// Report is how devices are. Those of several shards add up.
type Report struct {
	Unwatched bool // the shard notes no anomalies for the job
	Devices   int
	Running   int // report the version
	Census    rolloutspec.Census
	Suspects  []rolloutspec.Suspect

	From    map[string]int // devices by the version that they run; only of targets
	Touched map[string]int // devices that have begun the job, by the version that they ran before; 0 where they were only told
	Foreign int            // targets that report another model,
	Example string         // and one of them
}

// Add takes in the report of another shard.
func (r *Report) Add(o *Report) {
	r.Unwatched, r.Example = r.Unwatched || o.Unwatched, cmp.Or(r.Example, o.Example)
	r.Devices, r.Running, r.Foreign = r.Devices+o.Devices, r.Running+o.Running, r.Foreign+o.Foreign
	r.Census.Add(&o.Census)
	r.Suspects = append(r.Suspects, o.Suspects...)
	slices.SortFunc(r.Suspects, func(a, b rolloutspec.Suspect) int { return strings.Compare(a.Device, b.Device) })
	r.Suspects = r.Suspects[:min(len(r.Suspects), suspectsMax)]
	for _, version := range slices.Sorted(maps.Keys(o.From)) {
		tally(&r.From, version, o.From[version])
	}
	for _, version := range slices.Sorted(maps.Keys(o.Touched)) {
		tally(&r.Touched, version, o.Touched[version])
	}
}

// Others stands for the versions beyond those that are told apart, and for those that no artefact can have.
const Others = "(others)"

func tally(counts *map[string]int, version string, n int) {
	if *counts == nil {
		*counts = map[string]int{}
	}
	if _, known := (*counts)[version]; !known && len(*counts) >= versionsMax || len(version) > 128 {
		version = Others
	}
	(*counts)[version] += n
}

// Query implements device.Component: the request is a [Question], the response a [Report] as JSON.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	var q Question
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode rollout query: %w: %w", err, device.ErrInvalid)
	}
	var r Report
	if q.Targets != nil {
		m, err := targets.Compile(*q.Targets, q.Now)
		if err != nil {
			return nil, err
		}
		s.fleet.Each(lock, m, func(id string) { s.survey(&r, &q, id) })
		return json.Marshal(r)
	}
	for after, more := "", true; more; more = after != "" {
		lock.Lock()
		w := s.find(q.Job)
		if w == nil {
			r.Unwatched, w = true, &watch{}
		}
		after = s.jobs.Walk(q.Job, after, func(e jobstate.Execution) { s.count(&r, &q, &e, w) })
		lock.Unlock()
	}
	return json.Marshal(r)
}

func (s *State) survey(r *Report, q *Question, id string) {
	r.Devices++
	if model := s.fleet.Vitals(id).Model; model != "" && model != q.Model {
		r.Foreign, r.Example = r.Foreign+1, fmt.Sprintf("%s is a %.60q", id, model)
	}
	if version, _ := s.fleet.Attribute(id, q.Attribute); version == q.Version {
		r.Running++
	} else {
		tally(&r.From, version, 1)
	}
}

func (s *State) count(r *Report, q *Question, e *jobstate.Execution, w *watch) {
	last := w.anomalies[e.Device]
	r.Devices++
	version, _ := s.fleet.Attribute(e.Device, q.Attribute)
	runs := version == q.Version
	if runs {
		r.Running++
	}
	if e.QueuedAt != 0 && e.Before != q.Version {
		// One that has only been told has nothing to undo yet, and one that has failed perhaps nothing any more.
		touched := 0
		if runs || e.StartedAt != 0 && (version != e.Before || e.Status != jobstate.Failed && e.Status != jobstate.Rejected) {
			touched = 1
		}
		tally(&r.Touched, e.Before, touched)
	}
	d := cohort.Device{Told: e.UpdatedAt, Began: cmp.Or(e.StartedAt, e.QueuedAt), Anomaly: last.at}
	why := ""
	switch {
	case e.Status == jobstate.Waiting && !runs:
	case e.QueuedAt == 0, e.Status == jobstate.Canceled, e.Status == jobstate.Removed: // it had the version, or takes no part any more
		return
	case e.Status == jobstate.Held, e.Status == jobstate.Queued:
		d.Phase = cohort.Queued
	case e.Status == jobstate.InProgress:
		d.Phase = cohort.Installing
	case e.Status == jobstate.Confirming:
		d.Phase, d.Done = cohort.Claimed, e.UpdatedAt
	case runs || e.Status == jobstate.Succeeded && version != e.Before: // also one that has taken too long
		d.Phase, d.Done = cohort.Updated, e.EndedAt
	default:
		d.Phase, why = cohort.Failed, failure(e)
	}
	s.listen(&d, e.Device)
	d.Unusual = d.Phase == cohort.Updated && s.unusual(w, e.Device)
	if !cohort.Count(&r.Census, &d, &q.Rules, q.Now) || len(r.Suspects) == suspectsMax {
		return
	}
	stamp := func(us int64) string { return time.UnixMicro(us).UTC().Format(time.RFC3339) }
	if why == "" && last.at >= max(d.Began, q.Rules.Began) {
		why = fmt.Sprintf("%s anomalous at %s", cmp.Or(last.sensor, "sensors"), stamp(last.at))
	} else if why == "" {
		why = "silent since " + stamp(d.Heard)
	}
	r.Suspects = append(r.Suspects, rolloutspec.Suspect{Device: e.Device, Why: why})
}

func failure(e *jobstate.Execution) string {
	switch {
	case e.Status == jobstate.Succeeded:
		return fmt.Sprintf("rolled back to %.60q on its own", e.Before)
	case e.Claimed:
		return "reported success but never reported the version"
	}
	return strings.TrimSpace(fmt.Sprintf("%s %.200s", e.Status, string(e.Details))) // nil details would print as null
}

// listen fills in what the telemetry of a device says. One without sensors, which only tells its attributes now and then,
// has no rate.
func (s *State) listen(d *cohort.Device, id string) {
	d.Blind = true
	dev, ok := s.devices.Find(id)
	if !ok || s.devices.Sensors(dev) == 0 {
		return
	}
	v := s.fleet.Vitals(id)
	d.Heard, d.Gap = v.LastSeen, max(v.Gap, 1) // one that has sent once has to be heard again, too
	for n := range s.devices.EachSeries(dev) {
		if series := s.devices.Series.Peek(n); series.Known && !series.Derived() && series.Quality&telemetry.QualityWarmup == 0 {
			d.Blind = false
			return
		}
	}
}

// unusual reports whether the latest reading of a watched sensor has the score of an anomaly, with or without an alert.
func (s *State) unusual(w *watch, id string) bool {
	dev, ok := s.devices.Find(id)
	if !ok {
		return false
	}
	for n := range s.devices.EachSeries(dev) {
		series := s.devices.Series.Peek(n)
		if series.Score() >= unusualScore && !w.ignores(s.devices.Name(series.Sensor)) {
			return true
		}
	}
	return false
}
