package scenarios

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// JobsConfig of a job for a fleet.
type JobsConfig struct {
	Devices     int `default:"100000" help:"Number of simulated devices."`
	Connections int `default:"1000" help:"Number of MQTT connections shared by the devices; set it to --devices for one each."`
	bench.Setup
}

// Jobs is what a job for a fleet has cost. Memory is that of the node with most.
type Jobs struct {
	Devices     int           `json:"devices"`
	Connections int           `json:"connections"`
	Queued      time.Duration `json:"queued_ns"`    // from the request until every device has it in its queue
	Completed   time.Duration `json:"completed_ns"` // until the job says that it is completed
	CPU         time.Duration `json:"cpu_ns"`       // of all nodes in that time
	Before      int64         `json:"rss_before_bytes"`
	Peak        int64         `json:"rss_peak_bytes"`
	Kept        int64         `json:"heap_kept_bytes"` // what the live heap has grown by
	Load        float64       `json:"load_average"`

	Checks report.Checks `json:"-"`
}

const (
	jobName = "bench"
	jobMax  = 20 * time.Minute
)

// RunJobs has every device of a fleet hear of a job on notify-next, begin it with start-next, and say that it has succeeded.
func RunJobs(ctx context.Context, cfg JobsConfig) (out *Jobs, err error) {
	c, stop, err := cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	out = &Jobs{Devices: cfg.Devices, Connections: min(cfg.Connections, cfg.Devices)}
	fmt.Fprintf(cfg.Progress, "%d devices send a reading, and subscribe on %d connections\n", out.Devices, out.Connections)
	agents, err := connectAgents(ctx, c, cl, out.Devices, out.Connections)
	defer func() {
		for _, a := range agents {
			a.leave()
		}
	}()
	if err != nil {
		return nil, err
	}
	heap, err := liveHeap(ctx, c)
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(cfg.Progress, "starting the job")
	if err := out.measure(ctx, c, cl, agents); err != nil {
		return nil, err
	}
	if out.Kept, err = liveHeap(ctx, c); err != nil {
		return nil, err
	}
	out.Kept -= heap
	return out, out.judge(ctx, cl, agents)
}

// connectAgents makes the devices known by a reading each, and has them listen.
func connectAgents(ctx context.Context, c *devcluster.Cluster, cl *client.Client, devices, connections int) (agents []*agent, err error) {
	var lines bytes.Buffer
	for _, m := range newCrowd("lamp", connections, false, 2).members {
		agents = append(agents, &agent{member: m, told: map[string]int{}})
	}
	for i := range devices {
		id, a := fmt.Sprintf("lamp-%06d", i), agents[i%connections]
		a.devices = append(a.devices, id)
		fmt.Fprintf(&lines, `{"device_id":%q,"sensors":{"watts":9},"metadata":{"model":"lamp"}}`+"\n", id)
	}
	if _, err := cl.Upload(ctx, &lines, client.UploadConfig{}); err != nil {
		return nil, err
	}
	var all errgroup.Group
	all.SetLimit(crowdWorkers)
	for i, a := range agents {
		all.Go(func() error { return a.listen(ctx, c.Nodes()[i%len(c.Nodes())].MQTT) })
	}
	return agents, all.Wait()
}

func (j *Jobs) measure(ctx context.Context, c *devcluster.Cluster, cl *client.Client, agents []*agent) (err error) {
	before, err := bench.Observe(ctx, c)
	if err != nil {
		return err
	}
	if j.Before, err = largestNode(c); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, jobMax)
	defer cancel()
	all, working := errgroup.WithContext(limited)
	for _, a := range agents {
		all.Go(func() error { return a.work(working) })
	}
	began, over := time.Now(), make(chan struct{})
	all.Go(func() (err error) {
		for waiting := true; waiting && err == nil; {
			var now int64
			now, err = largestNode(c)
			j.Peak = max(j.Peak, now)
			select {
			case <-over:
				waiting = false
			case <-time.After(100 * time.Millisecond):
			}
		}
		return err
	})
	all.Go(func() error {
		defer close(over)
		spec := jobspec.Spec{ID: jobName, Targets: targetspec.Set{Where: `attributes.model = "lamp"`}, Document: []byte(`{"operation":"install","url":"https://updates.example/lamp-1.2.0.bin"}`)}
		if _, err := cl.CreateJob(working, spec); err != nil {
			return err
		}
		return j.follow(working, cl, began)
	})
	if err := all.Wait(); err != nil {
		return err
	}
	after, err := bench.Observe(ctx, c)
	j.CPU = after.CPU - before.CPU
	return err
}

// follow asks for the job until it is completed.
func (j *Jobs) follow(ctx context.Context, cl *client.Client, began time.Time) error {
	for {
		for job, err := range cl.Jobs(ctx) {
			if j.Queued == 0 && job.StageReleased && job.Progress.Waiting == 0 {
				j.Queued = time.Since(began)
			}
			if err != nil || job.Status == jobs.Completed {
				j.Completed, j.Load = time.Since(began), bench.LoadAverage()
				return err
			}
		}
		if err := retry.Sleep(ctx, 250*time.Millisecond); err != nil {
			return fmt.Errorf("wait for the end of the job: %w", err)
		}
	}
}

func largestNode(c *devcluster.Cluster) (most int64, err error) {
	for _, n := range c.Nodes() {
		held, err := n.Memory()
		if err != nil {
			return 0, err
		}
		most = max(most, held)
	}
	return most, nil
}

// liveHeap is the mean of the nodes after two collections: pools keep what they have through one.
func liveHeap(ctx context.Context, c *devcluster.Cluster) (mean int64, err error) {
	for _, n := range c.Nodes() {
		for range 2 {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Debug+"/debug/pprof/heap?gc=1", nil)
			if err != nil {
				return 0, err
			}
			res, err := http.DefaultClient.Do(r)
			if err != nil {
				return 0, fmt.Errorf("trigger garbage collection on %s: %w", n.ID, err)
			}
			_, _ = io.Copy(io.Discard, res.Body) // only the collection is wanted
			_ = res.Body.Close()
		}
		v, err := bench.Scrape(ctx, n, "go_memstats_heap_alloc_bytes")
		if err != nil {
			return 0, err
		}
		mean += int64(v[0]) / int64(len(c.Nodes()))
	}
	return mean, nil
}

func (j *Jobs) judge(ctx context.Context, cl *client.Client, agents []*agent) error {
	once, done := 0, 0
	for _, a := range agents {
		once += len(slices.DeleteFunc(slices.Clone(a.devices), func(id string) bool { return a.told[id] != 1 }))
	}
	for e, err := range cl.JobExecutions(ctx, jobName, "SUCCEEDED") {
		if err != nil {
			return err
		}
		if e.Attempt == 1 && e.Version == 3 { // queued, begun, succeeded
			done++
		}
	}
	var r report.Report
	r.Check("every device was notified once", once == j.Devices, "%d of %d", once, j.Devices)
	r.Check("every execution started once and succeeded once", done == j.Devices, "%d of %d", done, j.Devices)
	j.Checks = r.Checks
	return nil
}

// Report is the result for people.
func (j *Jobs) Report() *report.Report {
	r := &report.Report{Title: "A job for a fleet", Checks: j.Checks, Summary: fmt.Sprintf(
		"%s devices on %s connections to three nodes receive a job on notify-next, start it with start-next, and report success. Load average %.1f.",
		report.Count(j.Devices), report.Count(j.Connections), j.Load)}
	r.Figure(report.Number(j.Completed.Seconds())+" s", fmt.Sprintf("to complete the job: %s devices per second", report.Number(float64(j.Devices)/j.Completed.Seconds())))
	r.Figure(report.Number(j.Queued.Seconds())+" s", "to queue the job for every device, while the first ones execute it")
	r.Figure(report.Number(float64(j.CPU.Microseconds())/float64(j.Devices))+" µs", "of CPU per device, all nodes")
	r.Figure(report.Number(float64(j.Peak)/(1<<20))+" MiB", fmt.Sprintf("peak memory per node; %s MiB before the job", report.Number(float64(j.Before)/(1<<20))))
	r.Figure(report.Number(float64(j.Kept)/float64(j.Devices))+" B", "of live heap per device on a node, after the job")
	return r
}
