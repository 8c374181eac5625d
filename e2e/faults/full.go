package faults

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// A full disk: what does not fit is refused, what is there stays, and nothing
// has to be started again. The log has to need a new segment for that, so bulky
// messages are posted beside the fleet until the node says that it is full.

const (
	fillBytes  = 256 << 10 // of incompressible text per request
	fillersMax = 2
	fullWithin = 60 * time.Second
	fullAnswer = 5 * time.Second // for one message

	waitedForDisk = time.Second // by a client, at most: the others lead the node's shards
)

func fullDisk(ctx context.Context, r *Run) error {
	victim := r.rng.IntN(nodesCount)
	n := r.Cluster.Nodes()[victim]
	r.Disks[victim].SetFull(true)
	began := time.Now()
	full, err := r.fill(ctx, victim)
	if err != nil {
		return err
	}
	if err := r.alarmed(ctx, victim, "served through the other nodes", true); err != nil {
		return err
	}
	if err := r.takes(ctx, victim); err != nil {
		return fmt.Errorf("clients of %s, whose disk is full, are not served: %w", n.ID, err)
	}
	retry.Wait(ctx, away)
	led, shards, err := r.ledBy(ctx, victim)
	if err != nil {
		return err
	}
	r.note = fmt.Sprintf("unready after %v, then it led %d of %d shards", full.Round(100*time.Millisecond), led, shards)
	if led > 0 {
		return fmt.Errorf("%s, whose disk is full, leads %d shards after %v", n.ID, led, away)
	}
	if !n.Running() {
		return fmt.Errorf("%s has ended because its disk is full", n.ID)
	}
	r.lasts(ctx)
	r.strikes() // the others went on; from here the node has to come back
	r.Disks[victim].SetFull(false)
	if err := n.WaitReady(ctx); err != nil {
		return fmt.Errorf("after the disk has room again: %w", err)
	}
	retry.Wait(ctx, away) // until those who waited for the disk have their answers
	slowest := r.fleet.probes.latency(began, time.Now(), 1)
	_, stalled := r.control.delays(began, time.Now())
	if r.cfg.JudgeTimes && slowest > waitedForDisk+stalled {
		return fmt.Errorf("an acknowledgement took %v while a disk was full; the limit is %v, plus %v for the control", slowest, waitedForDisk, stalled)
	}
	return nil
}

// fullDisks leaves nobody who could take anything. Clients wait, or are refused, until there is
// room.
func fullDisks(ctx context.Context, r *Run) error {
	victims := r.rng.Perm(nodesCount)[:nodesCount-r.rng.IntN(2)]
	for _, i := range victims {
		r.Disks[i].SetFull(true)
	}
	full, err := r.fill(ctx, victims...)
	if err != nil {
		return err
	}
	for i := range nodesCount {
		if err := r.alarmed(ctx, i, "rejecting telemetry", true); err != nil {
			return err
		}
	}
	if r.takes(ctx, 0) == nil {
		return errors.New("a message is acknowledged although there is no room in a quorum")
	}
	retry.Wait(ctx, away)
	r.lasts(ctx)
	for _, d := range r.Disks {
		d.SetFull(false)
	}
	r.strikes()
	r.note = fmt.Sprintf("%d full after %v", len(victims), full.Round(100*time.Millisecond))
	return nil
}

// fill sends what needs new files until nodes say that their disks are full.
func (r *Run) fill(ctx context.Context, nodes ...int) (took time.Duration, err error) {
	began := time.Now()
	fill, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for i := range fillersMax {
		other := r.Cluster.Nodes()[(nodes[0]+1+i)%nodesCount]
		wg.Go(func() { filler(fill, "http://"+other.HTTP, i) })
	}
	for _, node := range nodes {
		if err = r.saysFull(ctx, node); err != nil {
			break
		}
	}
	took = time.Since(began)
	stop()
	wg.Wait()
	return took, err
}

// takes reports whether a node acknowledges telemetry.
func (r *Run) takes(ctx context.Context, node int) error {
	ctx, cancel := context.WithTimeout(ctx, fullAnswer)
	defer cancel()
	cl, err := client.New(client.Config{URL: "http://" + r.Cluster.Nodes()[node].HTTP, Retries: -1})
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = cl.Publish(ctx, []byte(`{"device_id":"beside-a-full-disk","sensors":{"x":1}}`), "")
	return err
}

// saysFull waits until the node is not ready because of its disk.
func (r *Run) saysFull(ctx context.Context, node int) error {
	n := r.Cluster.Nodes()[node]
	began, last := time.Now(), error(nil)
	for time.Since(began) < fullWithin && ctx.Err() == nil {
		cl, err := n.Client()
		if err != nil {
			return err
		}
		last = cl.Ready(ctx)
		cl.Close()
		if last != nil && strings.Contains(last.Error(), "disk") {
			return nil
		}
		if !n.Running() {
			return fmt.Errorf("%s has ended because its disk is full", n.ID)
		}
		retry.Wait(ctx, 100*time.Millisecond)
	}
	if last == nil {
		return fmt.Errorf("%s is still ready %v after its disk was full", n.ID, fullWithin)
	}
	return fmt.Errorf("%s does not say within %v that its disk is full: %w", n.ID, fullWithin, last)
}

// filler posts text that no compression makes small, as an attribute; what
// becomes of it does not matter.
func filler(ctx context.Context, url string, id int) {
	hc := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{}}
	defer hc.CloseIdleConnections()
	noise := make([]byte, fillBytes*3/4/64)
	for ctx.Err() == nil {
		var b strings.Builder
		for i := range 64 {
			_, _ = rand.Read(noise) // never fails
			fmt.Fprintf(&b, `{"device_id":"filler-%d-%d","sensors":{"x":1},"metadata":{"noise":%q}}`+"\n", id, i, base64.StdEncoding.EncodeToString(noise))
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/api/v1/telemetry", strings.NewReader(b.String()))
		if err != nil {
			return
		}
		req.Header.Set("Content-Type", "application/x-ndjson")
		if res, err := hc.Do(req); err == nil {
			_ = res.Body.Close() // only the volume matters
		}
	}
}
