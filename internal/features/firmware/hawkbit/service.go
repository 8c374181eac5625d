package hawkbit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/actions"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ErrGone is wrapped where a client goes on with an action that has ended.
var ErrGone = errors.New("the action has ended")

// Shards reaches their components. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
}

// Service answers clients. All of its exported fields are needed.
type Service struct {
	Sleep    time.Duration // between two polls, less than a day
	Library  *firmware.Library
	Shards   Shards
	Count    func() uint32                                                    // of shards
	Ask      func(context.Context, jobstate.Request) (jobstate.Answer, error) // the jobs of a device
	Artefact func(job string) *manifest.Artefact                              // that a job installs, nil for none

	repeats repeats
}

// Caller is a client, and how it has reached the node.
type Caller struct {
	Device string
	Origin string // scheme and host
	Path   string // of its controller, escaped
	// Embedded says that the client sends no User-Agent, like Zephyr's, whose JSON parser in older versions fails on unknown objects.
	Embedded bool
}

// actionID is a positive 32-bit number, as clients store it. It has to differ only from the others of one device.
func actionID(job string, number int) string {
	return strconv.FormatUint(1+xxhash.Sum64String(job+"/"+strconv.Itoa(number))%(1<<31-1), 10)
}

// situation is how a client stands.
type situation struct {
	actions.Controller
	shard telemetry.ShardID
	next  *jobstate.Execution // what it should install: its open action, if that still stands
}

// withdrawn reports whether the client has an action that has ended without it.
func (x *situation) withdrawn() bool {
	return x.Job != "" && (x.next == nil || x.next.Job != x.Job || x.next.Number != x.Number)
}

func (x *situation) open(action string) bool {
	return x.Job != "" && actionID(x.Job, x.Number) == action
}

func (x *situation) offered(action string) bool {
	return x.next != nil && actionID(x.next.Job, x.next.Number) == action
}

func (s *Service) shardOf(id string) (telemetry.ShardID, error) {
	n := s.Count()
	if n == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return telemetry.ShardOf(id, n), nil
}

func (s *Service) situation(ctx context.Context, id string) (x situation, err error) {
	if x.shard, err = s.shardOf(id); err != nil {
		return x, err
	}
	answer, err := s.Shards.Query(ctx, x.shard, actions.Kind, []byte(id))
	if err != nil {
		return x, err
	}
	if x.Controller, err = actions.Read(answer); err != nil {
		return x, err
	}
	queue, err := s.Ask(ctx, jobstate.Request{Op: jobstate.Pending, Device: id})
	for i := range queue.Pending {
		if e := &queue.Pending[i]; e.Job == x.Job || x.next == nil && s.Artefact(e.Job) != nil {
			x.next = e
		}
	}
	return x, err
}

// Poll tells a client what there is to do.
func (s *Service) Poll(ctx context.Context, c Caller) (out Base, err error) {
	x, err := s.situation(ctx, c.Device)
	if err != nil {
		return out, err
	}
	out.Config.Polling.Sleep = time.Time{}.Add(s.Sleep).Format(time.TimeOnly)
	out.Links = map[string]Link{}
	link := func(name, rest string) { out.Links[name] = Link{s.Library.Base(c.Origin) + c.Path + "/" + name + rest} }
	switch {
	case x.withdrawn():
		link("cancelAction", "/"+actionID(x.Job, x.Number))
	case x.next != nil:
		link("deploymentBase", "/"+actionID(x.next.Job, x.next.Number))
	}
	ask := !x.Described
	if ask {
		s.repeats.reset(c.Device)
	}
	if !ask && len(out.Links) == 0 { // never beside an action: SWUpdate and Zephyr install nothing while they are asked
		ask, err = s.awaitsVersion(ctx, c.Device)
	}
	if ask {
		link("configData", "")
	}
	return out, err
}

func noAction(c Caller, action string) error {
	return manifest.Errorf(device.ErrNotFound, "%s has no current action %.20s: poll for the current action", c.Device, action)
}

// Deployment says what an action installs. From then on the device has begun.
func (s *Service) Deployment(ctx context.Context, c Caller, action string) (out DeploymentBase, err error) {
	x, err := s.situation(ctx, c.Device)
	if err != nil {
		return out, err
	}
	if !x.offered(action) || x.withdrawn() {
		return out, noAction(c, action)
	}
	a := s.Artefact(x.next.Job)
	if a == nil {
		return out, noAction(c, action)
	}
	if x.Job == "" {
		if _, err := s.Shards.Call(ctx, x.shard, actions.Open(c.Device, x.next.Job, x.next.Number)); err != nil {
			return out, err
		}
	}
	if x.next.Status == jobstate.Queued {
		if err := s.update(ctx, c.Device, x.next.Job, x.next.Number, jobstate.InProgress, nil); err != nil {
			return out, err
		}
	}
	out.ID, out.Deployment.Download, out.Deployment.Update = action, "forced", "forced"
	out.Deployment.Chunks = []Chunk{s.chunk(c, a)}
	return out, nil
}

func (s *Service) update(ctx context.Context, id, job string, number int, to jobstate.Status, details map[string]string) error {
	a, err := s.Ask(ctx, jobstate.Request{Op: jobstate.Update, Device: id, Job: job, Number: number, Status: to, Details: details, NoDocument: true})
	if err == nil && a.Refusal != nil {
		err = manifest.Errorf(ErrGone, "%s", a.Refusal.Message)
	}
	return err
}

// status is what a client means; closes says that the action is over for it.
func (f *Feedback) status() (to jobstate.Status, closes bool, err error) {
	switch execution, finished := strings.ToLower(f.Status.Execution), strings.ToLower(f.Status.Result.Finished); execution {
	case "closed":
		if finished == "failure" {
			return jobstate.Failed, true, nil
		}
		return jobstate.Succeeded, true, nil
	case "canceled":
		return jobstate.Rejected, true, nil
	case "proceeding", "scheduled", "resumed", "download", "downloaded", "rejected": // the last is "not now"
		return jobstate.InProgress, false, nil
	}
	return 0, false, manifest.Errorf(device.ErrInvalid, "invalid status.execution %.40q: use proceeding, scheduled, resumed, download, downloaded, rejected, canceled or closed", f.Status.Execution)
}

func (f *Feedback) details() map[string]string {
	out := map[string]string{"execution": f.Status.Execution}
	if text := []rune(strings.Join(f.Status.Details, "; ")); len(text) > 0 {
		out["details"] = string(text[max(0, len(text)-jobstate.DetailValueMax):]) // a log ends with what matters
	}
	if p := f.Status.Result.Progress; p != nil && p.Of > 0 {
		out["progress"] = fmt.Sprintf("%d/%d", p.Count, p.Of)
	}
	return out
}

// Feedback takes what a client says of an action. That it is closed may be said again.
func (s *Service) Feedback(ctx context.Context, c Caller, action string, f *Feedback) error {
	to, closes, err := f.status()
	if err != nil {
		return err
	}
	x, err := s.situation(ctx, c.Device)
	job, number := x.Job, x.Number
	switch {
	case err != nil:
		return err
	case x.open(action):
	case x.offered(action):
		job, number = x.next.Job, x.next.Number
	case closes:
		return nil
	default:
		return manifest.Errorf(ErrGone, "%v", noAction(c, action))
	}
	if err := s.update(ctx, c.Device, job, number, to, f.details()); !closes || err != nil && !errors.Is(err, ErrGone) {
		return err
	}
	_, err = s.Shards.Call(ctx, x.shard, actions.Close(c.Device, job, number))
	return err
}

// Cancellation says which action is withdrawn.
func (s *Service) Cancellation(ctx context.Context, c Caller, action string) (out CancelAction, err error) {
	x, err := s.situation(ctx, c.Device)
	if err == nil && (!x.open(action) || !x.withdrawn()) {
		err = noAction(c, action)
	}
	out.ID, out.Action.StopID = action, action
	return out, err
}

// CancellationFeedback takes the answer to that. Whether the client agrees or is too late to stop, the action is over: what
// it has installed shows in its attributes.
func (s *Service) CancellationFeedback(ctx context.Context, c Caller, action string, f *Feedback) error {
	_, closes, err := f.status()
	if err != nil || !closes && !strings.EqualFold(f.Status.Execution, "rejected") {
		return err
	}
	x, err := s.situation(ctx, c.Device)
	if err == nil && x.open(action) && x.withdrawn() {
		_, err = s.Shards.Call(ctx, x.shard, actions.Close(c.Device, x.Job, x.Number))
	}
	return err
}

// Describe takes the attributes of a device; publish stores them as a message of it, and returns when that is durable.
func (s *Service) Describe(ctx context.Context, c Caller, d *ConfigData, publish func(payload []byte) error) error {
	shard, err := s.shardOf(c.Device)
	if err != nil {
		return err
	}
	if mode := strings.ToLower(d.Mode); mode != "" && mode != "merge" && mode != "replace" {
		return manifest.Errorf(device.ErrInvalid, "unsupported mode %.20q: devices can add and change attributes, but only operators can remove them", d.Mode)
	}
	if len(d.Data) > 0 {
		payload, _ := json.Marshal(map[string]any{"sensors": struct{}{}, "metadata": d.Data}) // texts
		if err := publish(payload); err != nil {
			return err
		}
	}
	_, err = s.Shards.Call(ctx, shard, actions.Described(c.Device))
	s.repeats.add(c.Device, time.Now())
	return err
}
