package faults

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// An operator makes one job after another for some devices, which do whatever notify-next brings and never ask for work: a
// notice that is lost stops them. Each fails its first attempt of every third job. What is not answered they send again. In the end
// every device must have done every job once and in order, and the cluster must have counted each of its words once. Beside
// that a rollout with a rate runs into its stage, where it must hold at the very device.

const (
	jobDevices  = 12
	jobsInARow  = 15                     // without a pause, before a kill: the devices have a queue then
	jobPause    = 200 * time.Millisecond // between two jobs
	jobPatience = 3 * time.Second        // for an answer, before the device goes to another node
	jobSettle   = 2 * time.Minute
	stagedOf    = 2000
	stagedHold  = 600
	stagedRate  = 6000 // a minute: the stage is reached between the two kills
)

// attempt is a job and the number of its execution.
type attempt struct {
	Job    string `json:"jobId"`
	Number int    `json:"executionNumber"`
}

func jobID(n int) string { return fmt.Sprintf("job-%04d", n) }

// failsFirst reports whether devices fail at their first attempt of a job.
func failsFirst(job string) bool { return job[len(job)-1]%3 == 0 }

// worker is one of the devices.
type worker struct {
	id      string
	ready   chan struct{} // closed when it has subscribed
	did     []attempt
	updates [][2]string // topics and payloads that are not answered; the first is under way
	packet  uint16
	wrong   []string
}

func (w *worker) run(ctx context.Context, addrs []string, at int) {
	for known := false; ctx.Err() == nil; at++ {
		l, present, err := dialLink(ctx, addrs[at%len(addrs)], w.id, false)
		if err != nil {
			retry.Wait(ctx, commandPause)
			continue
		}
		if known && !present {
			w.wrong = append(w.wrong, "its session is gone")
		}
		if !known && l.subscribe(1, "$aws/things/"+w.id+"/jobs/notify-next") == nil {
			if p, _, _ := l.read(time.Now().Add(linkMax)); p.Type == mqtt.Suback && p.Refusal == 0 {
				known = true
				close(w.ready)
			}
		}
		if known {
			_ = w.serve(ctx, l) // whatever ends a connection, it goes to the next node
		}
		l.close()
	}
}

func (w *worker) serve(ctx context.Context, l *link) error {
	var asked time.Time // zero: nothing is under way on this connection
	for again := len(w.updates) > 0; ctx.Err() == nil; {
		if asked.IsZero() && len(w.updates) > 0 {
			if !again {
				w.packet = w.packet%60_000 + 1
			}
			if err := l.publish(w.packet, w.updates[0][0], w.updates[0][1], again); err != nil {
				return err
			}
			asked, again = time.Now(), false
		}
		p, _, err := l.read(time.Now().Add(commandPause))
		switch {
		case err != nil:
			return err
		case p.Type != mqtt.Publish:
			if !asked.IsZero() && time.Since(asked) > jobPatience {
				return context.DeadlineExceeded
			}
		case strings.HasSuffix(p.Topic, "/notify-next"):
			w.hear(p.Payload)
			if err := l.ack(p.ID); err != nil {
				return err
			}
		case asked.IsZero() || p.Topic != w.updates[0][0]+"/accepted":
			w.wrong = append(w.wrong, "it got "+p.Topic+" "+p.Payload)
			return errors.ErrUnsupported
		default:
			w.updates, asked = w.updates[1:], time.Time{}
		}
	}
	return nil
}

// hear does the job of a notice. One that it has just done comes again if its acknowledgement was lost, as MQTT has it.
func (w *worker) hear(payload string) {
	var notice struct{ Execution attempt }
	if err := json.Unmarshal([]byte(payload), &notice); err != nil {
		w.wrong = append(w.wrong, "it got "+payload)
	}
	a := notice.Execution
	if a.Job == "" || len(w.did) > 0 && w.did[len(w.did)-1] == a {
		return
	}
	w.did = append(w.did, a)
	outcome := "SUCCEEDED"
	if a.Number == 1 && failsFirst(a.Job) {
		outcome = "FAILED"
	}
	for _, status := range []string{"IN_PROGRESS", outcome} {
		payload := fmt.Sprintf(`{"status":%q,"clientToken":"%s%s"}`, status, rand.Text(), rand.Text())
		w.updates = append(w.updates, [2]string{"$aws/things/" + w.id + "/jobs/" + a.Job + "/update", payload})
	}
}

// judge compares what it did with so many jobs.
func (w *worker) judge(made int) error {
	var firsts, seconds, want, retried []string
	for _, a := range w.did {
		if a.Number == 1 {
			firsts = append(firsts, a.Job)
		} else {
			seconds = append(seconds, a.Job)
		}
	}
	for n := range made {
		if want = append(want, jobID(n)); failsFirst(jobID(n)) {
			retried = append(retried, jobID(n))
		}
	}
	if len(w.wrong) > 0 || !slices.Equal(firsts, want) || !slices.Equal(seconds, retried) {
		return fmt.Errorf("%s: %q; of %d jobs it did %v", w.id, w.wrong[:min(len(w.wrong), 3)], made, w.did)
	}
	return nil
}

// anyNode asks one node after another until one has an answer that is no error of a fail-over.
func anyNode(ctx context.Context, nodes []*devcluster.Node, ask func(context.Context, *client.Client) error) (err error) {
	for at := 0; ctx.Err() == nil; at++ {
		cl, cerr := nodes[at%len(nodes)].Client()
		if cerr != nil {
			return cerr
		}
		one, cancel := context.WithTimeout(ctx, statusMax)
		err = ask(one, cl)
		cancel()
		cl.Close()
		if err == nil || errors.Is(err, v1.ErrConflict) || errors.Is(err, v1.ErrInvalid) || errors.Is(err, v1.ErrNotFound) {
			return err
		}
		retry.Wait(ctx, commandPause)
	}
	return errors.Join(err, ctx.Err())
}

func (r *Run) createJob(ctx context.Context, spec jobspec.Spec) error {
	spec.Document = []byte(`{"operation":"turn"}`)
	return anyNode(ctx, r.nodes(), func(ctx context.Context, cl *client.Client) error {
		_, err := cl.CreateJob(ctx, spec)
		return err
	})
}

func killUnderJobs(ctx context.Context, r *Run) error {
	ctx, cancel := context.WithTimeout(ctx, 2*readyMax)
	defer cancel()
	lives, leave := context.WithCancel(ctx)
	var working sync.WaitGroup
	defer working.Wait()
	defer leave()
	var addrs, ids, absent []string
	for _, n := range r.nodes() {
		addrs = append(addrs, n.MQTT)
	}
	workers := make([]*worker, jobDevices)
	for i := range workers {
		workers[i] = &worker{id: fmt.Sprintf("crane-%d", i), ready: make(chan struct{})}
		ids = append(ids, workers[i].id)
		working.Go(func() { workers[i].run(lives, addrs, i) })
		select {
		case <-workers[i].ready:
		case <-ctx.Done():
			return fmt.Errorf("%s has not subscribed", workers[i].id)
		}
	}
	for i := range stagedOf {
		absent = append(absent, fmt.Sprintf("absent-%d", i))
	}
	staged := jobspec.Spec{ID: "staged", Targets: targetspec.Set{IDs: absent}, Rate: jobspec.Rate{PerMinute: stagedRate}, Stages: []jobspec.Stage{{Devices: stagedHold}}}
	if err := r.createJob(ctx, staged); err != nil {
		return err
	}
	killed, turns, made := make(chan error, 1), make(chan struct{}), 0
	working.Go(func() { killed <- r.killRollouts(lives, turns) })
	for ; len(killed) == 0; made++ {
		if err := r.createJob(ctx, jobspec.Spec{ID: jobID(made), Targets: targetspec.Set{IDs: ids}, Retries: jobspec.Retries{Failed: 1}}); err != nil {
			return err
		}
		select {
		case turns <- struct{}{}:
		case <-time.After(jobPause):
		}
	}
	errs := []error{<-killed, r.judgeJobs(ctx, made, ids)}
	leave()
	working.Wait()
	for _, w := range workers {
		errs = append(errs, endSession(ctx, addrs[0], w.id), w.judge(made))
	}
	r.note = fmt.Sprintf("%d jobs on %d devices once each and in order, a stage held at %d of %d", made, jobDevices, stagedHold, stagedOf)
	return errors.Join(errs...)
}

// killRollouts kills the node that leads the shard with the records of jobs, twice, each time after some have been made in a row.
func (r *Run) killRollouts(ctx context.Context, made <-chan struct{}) error {
	for range 2 {
		for range jobsInARow {
			select {
			case <-made:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		st, err := r.status(ctx)
		if err != nil {
			return err
		}
		home := telemetry.ShardOf(catalog.Home, shardsOf(&st))
		leader := st.Shards[slices.IndexFunc(st.Shards, func(s v1.Shard) bool { return s.ID == home })].Leader
		node := slices.IndexFunc(r.Cluster.Nodes(), func(n *devcluster.Node) bool { return n.ID == string(leader) })
		if err := r.killOne(ctx, max(0, node)); err != nil {
			return err
		}
		if err := r.ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// judgeJobs waits for the end of the jobs, and looks at what the cluster says of them.
func (r *Run) judgeJobs(ctx context.Context, made int, devices []string) error {
	ctx, cancel := context.WithTimeout(ctx, jobSettle)
	defer cancel()
	return anyNode(ctx, r.nodes(), func(ctx context.Context, cl *client.Client) error {
		for j, err := range cl.Jobs(ctx) {
			switch p := j.Progress; {
			case err != nil:
				return err
			case j.ID == "staged" && (p.Queued != stagedHold || p.Waiting != stagedOf-stagedHold), j.ID != "staged" && (j.Status != jobs.Completed || p.Succeeded != jobDevices):
				return fmt.Errorf("job %s is %s with %+v", j.ID, j.Status, p)
			}
		}
		for _, id := range devices {
			list, err := cl.DeviceJobs(ctx, id)
			if err != nil || len(list) != made {
				return errors.Join(err, fmt.Errorf("%s has %d of %d jobs", id, len(list), made))
			}
			for _, e := range list { // queued, in progress, ended
				if retried := e.Earlier != nil; e.Version != 3 || retried != failsFirst(e.Job) || retried && (e.Attempt != 2 || e.Earlier.Version != 3) {
					return fmt.Errorf("a word of %s has not counted once: %+v, before that %+v", id, e, e.Earlier)
				}
			}
		}
		return nil
	})
}
