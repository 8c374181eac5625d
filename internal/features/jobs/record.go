package jobs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kept is how long a job is kept after its end, with its executions.
const Kept = 90 * 24 * time.Hour

// record is a job as the catalog has it.
type record struct {
	number, revision uint64
	state
	withheld bool // see Service.WithheldBefore
}

// state is what is read and written in every step.
type state struct {
	Spec    jobspec.Spec        // without what is in bulk
	Sum     string              // of the whole spec as it was created
	Named   int                 `json:",omitempty"` // ids among the targets
	Shards  []telemetry.ShardID `json:",omitempty"` // that may have devices of it; none: all
	Created int64               // microseconds, as the other times
	Ended   int64               `json:",omitempty"`
	Resumed int64               `json:",omitempty"` // the end of the latest pause

	Paused bool          `json:",omitempty"`
	Closed bool          `json:",omitempty"` // by the schedule
	Stop   jobstate.Stop `json:",omitempty"`
	Reason string        `json:",omitempty"` // for the pause or the stop
	Stage  int           `json:",omitempty"`

	Granted map[telemetry.ShardID]int `json:",omitempty"` // see executions.Control
	Through int64                     `json:",omitempty"` // up to when the rate has been used
}

// bulk is what may be large.
type bulk struct {
	IDs      []string `json:",omitempty"`
	Document json.RawMessage
}

func (r *record) control(shard telemetry.ShardID) jobstate.Control {
	return jobstate.Control{Revision: r.revision, Hold: r.Paused || r.Closed, Stop: r.Stop, Granted: r.Granted[shard]}
}

// definition is the job for one shard.
func (r *record) definition(b *bulk, shard telemetry.ShardID, shards uint32) *jobstate.Definition {
	s := &r.Spec
	all := targetspec.Set{IDs: b.IDs, Groups: s.Targets.Groups, Where: s.Targets.Where}
	return &jobstate.Definition{
		ID: s.ID, Targets: all.For(shard, shards), After: s.After, Continuous: s.Continuous, Created: r.Created, Document: string(b.Document),
		Namespace: s.Namespace, Retries: s.Retries, Confirm: s.Confirm, TimeoutSeconds: s.TimeoutSeconds,
	}
}

// marshal leaves the & of URLs as it is: the parsers of small devices do not read escapes.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// decode reads what a component has answered.
func decode[T any](response []byte, err error) (v T, _ error) {
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(response, &v); err != nil {
		return v, fmt.Errorf("decode jobs response from shard: %w", err)
	}
	return v, nil
}

func recordOf(c *catalog.Record) (*record, error) {
	s, err := decode[state](c.State, nil)
	return &record{number: c.Number, revision: c.Revision, state: s}, err
}

func (s *Service) find(ctx context.Context, q *catalog.Selection) ([]catalog.Record, error) {
	home, err := s.shardOf(catalog.Home)
	if err != nil {
		return nil, err
	}
	found, err := decode[[]catalog.Record](s.shards.Query(ctx, home, catalog.Kind, q.Question()))
	if err == nil && q.ID != "" && len(found) == 0 {
		err = fmt.Errorf("job %.80s: %w", q.ID, device.ErrNotFound)
	}
	return found, err
}

func (s *Service) records(ctx context.Context, q *catalog.Selection) ([]*record, error) {
	found, err := s.find(ctx, q)
	out := make([]*record, len(found))
	for i := 0; i < len(found) && err == nil; i++ {
		out[i], err = recordOf(&found[i])
		out[i].withheld = s.WithheldBefore != nil && out[i].Created < s.WithheldBefore()
	}
	return out, err
}

func (s *Service) read(ctx context.Context, id string) (*record, error) {
	if id == "" {
		return nil, fmt.Errorf("job without an id: %w", device.ErrNotFound)
	}
	found, err := s.records(ctx, &catalog.Selection{ID: id})
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

func (s *Service) bulk(ctx context.Context, r *record) (*bulk, error) {
	found, err := s.find(ctx, &catalog.Selection{ID: r.Spec.ID, Bulk: true})
	if err != nil {
		return nil, err
	}
	if found[0].Number != r.number {
		return nil, fmt.Errorf("job %s has been deleted: %w", r.Spec.ID, device.ErrNotFound)
	}
	return decode[*bulk](found[0].Bulk, nil)
}

// write proposes a record. What is in p beside that stays.
func (s *Service) write(ctx context.Context, r *record, p *catalog.Put) (catalog.Outcome, error) {
	home, err := s.shardOf(catalog.Home)
	if err != nil {
		return catalog.Outcome{}, err
	}
	p.ID, p.Number, p.Revision = r.Spec.ID, r.number, r.revision
	if r.Ended != 0 && r.Stop != jobstate.Delete {
		p.Wake = r.Ended + Kept.Microseconds()
	}
	if p.State, err = marshal(r.state); err != nil {
		return catalog.Outcome{}, err
	}
	request, err := p.Request()
	if err != nil {
		return catalog.Outcome{}, err
	}
	return decode[catalog.Outcome](s.shards.Call(ctx, home, request))
}

// replace writes a record that was read with a status, and reports whether nobody has been faster.
func (s *Service) replace(ctx context.Context, r *record, was string) (bool, error) {
	var p catalog.Put
	if status := r.status(s.now()); status != was && (status == Completed || status == Canceled || status == Deleting) {
		p.Notice = r.event(s.now(), status)
	}
	out, err := s.write(ctx, r, &p)
	if out.Done {
		r.revision = out.Record.Revision
	}
	return out.Done, err
}

// event tells applications what has become of a job, as AWS IoT Core does.
func (r *record) event(now time.Time, status string) *device.Notice {
	operation := strings.ToLower(status)
	payload, _ := marshal(map[string]any{ // numbers and texts
		"eventType": "JOB", "eventId": strconv.FormatUint(r.number, 10) + "/" + operation, "timestamp": now.Unix(), "operation": operation,
		"jobId": r.Spec.ID, "status": status, "description": r.Spec.Description, "comment": r.Reason, "createdAt": r.Created / 1e6,
	})
	return &device.Notice{Topic: "$aws/events/job/" + r.Spec.ID + "/" + operation, Payload: payload}
}
