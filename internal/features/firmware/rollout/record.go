package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/shard/device"
)

// The records among the settings of the cluster.
const (
	runningMax = 32
)

func parse(text string) (*rolloutspec.Record, error) {
	r := new(rolloutspec.Record)
	if err := json.Unmarshal([]byte(text), r); err != nil {
		return nil, err
	}
	if r.TolerancePercent == nil || r.FailuresPercent == nil || r.Stage < 0 || r.Stage >= len(r.Stages) {
		return nil, errors.New("incomplete rollout record")
	}
	return r, nil
}

// parseAll returns those that can be read, the newest first.
func parseAll(texts map[string]string) (records []*rolloutspec.Record, err error) {
	for id, text := range texts {
		if r, wrong := parse(text); wrong == nil {
			records = append(records, r)
		} else {
			err = errors.Join(err, fmt.Errorf("rollout %s: %w", id, wrong))
		}
	}
	slices.SortFunc(records, func(a, b *rolloutspec.Record) int {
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
func (s *Service) known() []*rolloutspec.Record { return *s.inForce.Load() }

// records are all, with everything that was acknowledged before.
func (s *Service) records(ctx context.Context) []*rolloutspec.Record {
	records, _ := parseAll(s.Documents.Texts(ctx, rolloutspec.Kind)) // the settings tell of what cannot be read
	return records
}

func notFound(id string) error {
	return manifest.Errorf(device.ErrNotFound, "rollout %.80s not found: see sluice firmware rollout list", id)
}

func (s *Service) record(ctx context.Context, id string) (*rolloutspec.Record, error) {
	text := s.Documents.Texts(ctx, rolloutspec.Kind)[id]
	if text == "" {
		return nil, notFound(id)
	}
	return parse(text)
}

// change edits a record, perhaps several times, and returns it when that is committed.
func (s *Service) change(ctx context.Context, id string, edit func(*rolloutspec.Record) error) (r *rolloutspec.Record, err error) {
	err = s.Documents.Change(ctx, rolloutspec.Kind, id, func(old string) (string, error) {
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
var errOvertaken = conflict("the rollout was modified concurrently: check its state and retry")

// decide is change, if the record is still the one that was judged.
func (s *Service) decide(ctx context.Context, judged *rolloutspec.Record, edit func(*rolloutspec.Record)) (*rolloutspec.Record, error) {
	return s.change(ctx, judged.ID, func(r *rolloutspec.Record) error {
		if r.State != judged.State || r.Stage != judged.Stage || r.NoBack != judged.NoBack || r.Fallback != judged.Fallback || !r.Created.Equal(judged.Created) {
			return errOvertaken
		}
		edit(r)
		return nil
	})
}

// endRollout takes the record into a state in which nothing more is rolled out. report may be nil.
func endRollout(r *rolloutspec.Record, state, reason string, report *watch.Report, now time.Time) {
	r.State, r.Reason, r.Ended, r.Settled = state, reason, now, false
	if report != nil {
		r.Census, r.Suspects = report.Census, report.Suspects
	}
}

// passStage ends the present stage.
func passStage(r *rolloutspec.Record, report *watch.Report, now time.Time) {
	if r.Stage == len(r.Stages)-1 {
		endRollout(r, rolloutspec.Completed, "", report, now)
	} else {
		r.Stage, r.StageBegan = r.Stage+1, now
	}
}

// Artefact is the one that a job of a rollout installs, nil for any other job.
func (s *Service) Artefact(job string) *manifest.Artefact {
	a, _ := s.Installs(job)
	return a
}

// Installs is Artefact with the attribute in which devices report their version.
func (s *Service) Installs(job string) (a *manifest.Artefact, attribute string) {
	for _, r := range s.known() {
		if r.ID == job {
			return s.Library.Known(r.Name()), r.Attribute
		}
		for _, way := range r.Back {
			if way.Job == job {
				return s.Library.Known(r.Model + "/" + way.To), r.Attribute
			}
		}
	}
	return nil, ""
}
