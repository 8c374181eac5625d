package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/firmware"
	"github.com/sluice-iot/sluice/firmware/cohort"
	"github.com/sluice-iot/sluice/firmware/watch"
)

// The records among the settings of the cluster.
const (
	Kind           = "firmware-rollouts"
	RecordsMax     = 200 // then the oldest one that has ended makes room
	RecordBytesMax = 128 << 10
	runningMax     = 32
)

// The states of a record.
const (
	Running   = "running"
	Halting   = "halting" // its job is being canceled, and those for the way back are being made
	Halted    = "halted"
	Completed = "completed"
	Canceled  = "canceled"
)

// What is shown in place of them, by how the jobs are.
const (
	Paused      = "paused"       // running, and its job is paused
	Held        = "held"         // running, and an operator has to decide
	RollingBack = "rolling_back" // halted, and devices are on their way back
	RolledBack  = "rolled_back"  // halted, and all are back
)

// Record is what the cluster remembers of a rollout.
type Record struct {
	Plan
	Targets    string         `json:"targets" doc:"in words; its job has them"`
	From       map[string]int `json:"from,omitempty" doc:"devices by the version that they ran at first"`
	State      string         `json:"state" enum:"running,paused,held,halting,halted,rolling_back,rolled_back,completed,canceled"`
	Reason     string         `json:"reason,omitempty" doc:"why it has ended, or what it waits for"`
	Stage      int            `json:"stage" doc:"which of the stages, from 0"`
	StageBegan time.Time      `json:"stage_began"`
	Created    time.Time      `json:"created"`
	Ended      time.Time      `json:"ended,omitzero" required:"false"`

	Census   cohort.Census   `json:"census" doc:"now, or when it ended"`
	Suspects []watch.Suspect `json:"suspects,omitempty" doc:"up to ten devices that speak against the firmware"`
	Back     []Way           `json:"back,omitempty"`
	// Settled says that nothing is left to do for it.
	Settled bool `json:"settled,omitempty"`
}

// Way is how the devices that ran a version before get back.
type Way struct {
	From    string `json:"from" doc:"the version that they ran"`
	To      string `json:"to,omitempty" doc:"the one that they get; none: the cluster has no firmware for them"`
	Job     string `json:"job,omitempty"`
	Devices int    `json:"devices"`
	Done    int    `json:"done" doc:"report it again"`
	Failed  int    `json:"failed"`
}

func (r *Record) active() bool { return r.State == Running || r.State == Halting }

func parse(text string) (*Record, error) {
	r := new(Record)
	if err := json.Unmarshal([]byte(text), r); err != nil {
		return nil, err
	}
	if r.TolerancePercent == nil || r.FailuresPercent == nil || r.Stage < 0 || r.Stage >= len(r.Stages) {
		return nil, errors.New("it is not complete")
	}
	return r, nil
}

// parseAll returns those that can be read, the newest first.
func parseAll(texts map[string]string) (records []*Record, err error) {
	for id, text := range texts {
		if r, wrong := parse(text); wrong == nil {
			records = append(records, r)
		} else {
			err = errors.Join(err, fmt.Errorf("rollout %s: %w", id, wrong))
		}
	}
	slices.SortFunc(records, func(a, b *Record) int {
		if c := b.Created.Compare(a.Created); c != 0 {
			return c
		}
		return strings.Compare(a.ID, b.ID)
	})
	return records, err
}

// Check is the settings.Kind.Check of [Kind].
func Check(texts map[string]string, name string) error {
	_, err := parse(texts[name])
	return err
}

// Use is the settings.Kind.Use of [Kind].
func (s *Service) Use(texts map[string]string) error {
	records, err := parseAll(texts)
	s.inForce.Store(&records)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return err
}

// known are the records as this node has heard of them. Nobody changes them.
func (s *Service) known() []*Record { return *s.inForce.Load() }

// records are all, with everything that was acknowledged before.
func (s *Service) records(ctx context.Context) []*Record {
	records, _ := parseAll(s.Documents.Texts(ctx, Kind)) // the settings tell of what cannot be read
	return records
}

func notFound(id string) error {
	return firmware.Errorf(device.ErrNotFound, "there is no rollout %.80s: sluice firmware rollout list shows them", id)
}

func (s *Service) record(ctx context.Context, id string) (*Record, error) {
	text := s.Documents.Texts(ctx, Kind)[id]
	if text == "" {
		return nil, notFound(id)
	}
	return parse(text)
}

// change edits a record, perhaps several times, and returns it when that is committed.
func (s *Service) change(ctx context.Context, id string, edit func(*Record) error) (r *Record, err error) {
	err = s.Documents.Change(ctx, Kind, id, func(old string) (string, error) {
		if old == "" {
			return "", notFound(id)
		}
		if r, err = parse(old); err != nil {
			return "", err
		}
		if err := edit(r); err != nil {
			return "", err
		}
		text, err := json.Marshal(r)
		return string(text), err
	})
	return r, err
}

// errOvertaken says that somebody else has decided meanwhile.
var errOvertaken = conflict("the rollout has changed meanwhile: look at it again")

// decide is change, if the record is still the one that was judged.
func (s *Service) decide(ctx context.Context, judged *Record, edit func(*Record)) (*Record, error) {
	return s.change(ctx, judged.ID, func(r *Record) error {
		if r.State != judged.State || r.Stage != judged.Stage || r.NoBack != judged.NoBack || r.Fallback != judged.Fallback || !r.Created.Equal(judged.Created) {
			return errOvertaken
		}
		edit(r)
		return nil
	})
}

// end takes the record into a state in which nothing more is rolled out. report may be nil.
func (r *Record) end(state, reason string, report *watch.Report, now time.Time) {
	r.State, r.Reason, r.Ended, r.Settled = state, reason, now, false
	if report != nil {
		r.Census, r.Suspects = report.Census, report.Suspects
	}
}

// pass ends the present stage.
func (r *Record) pass(report *watch.Report, now time.Time) {
	if r.Stage == len(r.Stages)-1 {
		r.end(Completed, "", report, now)
	} else {
		r.Stage, r.StageBegan = r.Stage+1, now
	}
}

// Artefact is the one that a job of a rollout installs, nil for any other job.
func (s *Service) Artefact(job string) *firmware.Artefact {
	a, _ := s.Installs(job)
	return a
}

// Installs is Artefact with the attribute in which devices report their version.
func (s *Service) Installs(job string) (a *firmware.Artefact, attribute string) {
	for _, r := range s.known() {
		if r.ID == job {
			return s.Library.Known(r.name()), r.Attribute
		}
		for _, way := range r.Back {
			if way.Job == job {
				return s.Library.Known(r.Model + "/" + way.To), r.Attribute
			}
		}
	}
	return nil, ""
}
