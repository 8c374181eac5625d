package hold

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/features/jobs"
)

const (
	heldJob = "job"
	jobPage = 500
)

// heldKinds is the order of the list.
var heldKinds = []string{
	heldJob, holdstate.KindRule, holdstate.KindMessage, holdstate.KindRetained, holdstate.KindShadow,
	holdstate.KindSource, holdstate.KindSink, holdstate.KindReceiver, holdstate.KindBucket,
}

// Service lists the state that a hold withholds, and ends the hold.
type Service struct {
	*coordinator.Coordinator
	Jobs *jobs.Service
	// Outside lists the other systems that the cluster is set up to act on.
	Outside func() []v1.HeldItem
}

// Hold asks all shards.
func (h Service) Hold(ctx context.Context) (v1.Hold, error) {
	out := v1.Hold{Totals: map[string]int{}, Items: []v1.HeldItem{}}
	record := holdstate.Parse(h.Documents.Texts(ctx, holdstate.Name)[holdstate.Name])
	if record.Before() == 0 {
		return out, nil
	}
	out.Active = true
	out.Cause = string(record.Cause)
	out.Since = v1.Time(record.Since)
	if err := h.addJobs(ctx, &out); err != nil {
		return out, fmt.Errorf("list jobs: %w", err)
	}
	if err := h.addShards(ctx, &out); err != nil {
		return out, err
	}
	if record.PausesOutside() {
		for _, item := range h.Outside() {
			out.Items = append(out.Items, item)
			out.Totals[item.Kind]++
		}
	}
	slices.SortFunc(out.Items, func(a, b v1.HeldItem) int {
		byKind := slices.Index(heldKinds, a.Kind) - slices.Index(heldKinds, b.Kind)
		return cmp.Or(byKind, strings.Compare(a.Device, b.Device), strings.Compare(a.Name, b.Name))
	})
	named := map[string]int{}
	out.Items = slices.DeleteFunc(out.Items, func(item v1.HeldItem) bool {
		named[item.Kind]++
		return named[item.Kind] > holdstate.NamedMax && item.Kind != heldJob && item.Kind != holdstate.KindRule
	})
	return out, nil
}

func (h Service) addJobs(ctx context.Context, out *v1.Hold) error {
	for after := ""; ; {
		page, err := h.Jobs.List(ctx, after, jobPage)
		for i := range page {
			job := &page[i]
			after = job.Spec.ID
			if job.EndedAt.IsZero() && job.CreatedAt.UnixMicro() < int64(out.Since) {
				out.Items = append(out.Items, v1.HeldItem{Kind: heldJob, Name: after, Count: job.Progress.Open()})
				out.Totals[heldJob]++
			}
		}
		if err != nil || len(page) < jobPage {
			return err
		}
	}
}

func (h Service) addShards(ctx context.Context, out *v1.Hold) error {
	parts, err := h.Shards.QueryAll(ctx, holdstate.Component, holdstate.ListQuery())
	if err != nil {
		return fmt.Errorf("list the withheld state: %w", err)
	}
	actions := map[string]int{} // by rule
	for id, part := range parts {
		var list holdstate.List
		if err := json.Unmarshal(part, &list); err != nil {
			return fmt.Errorf("decode the withheld state of shard %d: %w", id, err)
		}
		if list.Since != int64(out.Since) {
			return &apitype.UnavailableError{Reason: fmt.Sprintf("shard %d has not begun the hold yet: retry", id)}
		}
		for _, item := range list.Items {
			if item.Kind == holdstate.KindRule {
				actions[item.Name] += item.Count
				continue
			}
			out.Totals[item.Kind] += item.Count
			if item.Name+item.Device != "" {
				out.Items = append(out.Items, v1.HeldItem(item))
			}
		}
	}
	for name, count := range actions {
		out.Items = append(out.Items, v1.HeldItem{Kind: holdstate.KindRule, Name: name, Count: count})
		out.Totals[holdstate.KindRule]++
	}
	return nil
}

// Resume returns ErrConflict if another hold is active than the request names. Shards follow within a second.
func (h Service) Resume(ctx context.Context, req *v1.ResumeRequest) error {
	if holdstate.Parse(h.Documents.Texts(ctx, holdstate.Name)[holdstate.Name]).Before() == 0 {
		return nil // a repeated request
	}
	return h.ChangeDocument(ctx, holdstate.Name, holdstate.Name, func(text string) (string, error) {
		record := holdstate.Parse(text)
		if record.Since != int64(req.Since) {
			return "", fmt.Errorf("the active hold began at %s: review it, and pass that time as since: %w", v1.Time(record.Since), v1.ErrConflict)
		}
		record.Resumed = true
		record.Discard = req.Discard
		return record.Text(), nil
	})
}

// DescribeHold returns the alarm for an active hold.
func DescribeHold(h *v1.Hold) string {
	nouns := []string{
		"jobs", "rules with actions", "queued messages", "retained messages", "shadows with a desired state",
		"sources", "sinks", "receivers", "buckets",
	}
	var counts []string
	for i, kind := range heldKinds {
		if h.Totals[kind] > 0 {
			counts = append(counts, fmt.Sprintf("%s: %d", nouns[i], h.Totals[kind]))
		}
	}
	return fmt.Sprintf("the %s may have undone %s. Older state does not act on devices or other systems (%s): review it with `sluice cluster resume`",
		h.Cause, holdstate.Undone, strings.Join(counts, ", "))
}
