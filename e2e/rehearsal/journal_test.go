package rehearsal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// incident is an alarm or an error. Its kind is the code of the alarm, or the part that has failed.
type incident struct {
	at         time.Time
	kind, text string
}

// episode lasts from the injection of a fault until the recovery.
type episode struct {
	name     string
	from, to time.Time
	excuses  []string // kinds of incidents
}

// starvation reports whether a lack of CPU time can cause an incident in a correct cluster.
func (i *incident) starvation() bool {
	switch i.kind {
	case "node_down", "node_unconnected", "shards_leaderless", "headroom_low", "client", "redelivery":
		return true
	case "tier_failing", "peers_failing", "connector_failing": // elections interrupt their jobs
		return true
	case "backup", "dashboard", "monitor":
		return strings.Contains(i.text, "503 Service Unavailable")
	}
	return false
}

// journal collects what goes wrong, and why. It is safe for concurrent use.
type journal struct {
	busy bool // excuses starvation

	mu        sync.Mutex
	incidents []incident
	episodes  []episode
}

// add also prints the first incident of a series, so that a failing run can be stopped early.
func (j *journal) add(i incident) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.ContainsFunc(j.incidents, func(old incident) bool { return old.kind == i.kind && i.at.Sub(old.at) < time.Minute }) {
		say("%s: %.200s", i.kind, i.text)
	}
	j.incidents = append(j.incidents, i)
}

func (j *journal) explain(e episode) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.episodes = append(j.episodes, e)
}

// failed records an error, unless its task is being stopped.
func (j *journal) failed(ctx context.Context, kind string, err error) bool {
	if err != nil && ctx.Err() == nil {
		j.add(incident{time.Now(), kind, err.Error()})
	}
	return err != nil
}

// saw fails unless an incident of a kind has occurred since a time.
func (j *journal) saw(kind string, since time.Time) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.ContainsFunc(j.incidents, func(i incident) bool { return i.kind == kind && i.at.After(since) }) {
		return fmt.Errorf("nothing has reported %s", kind)
	}
	return nil
}

// finding is the first of the incidents with the same kind and cause.
type finding struct {
	incident
	cause string // the episode that excuses them, if any
	count int
	last  time.Time
}

func (j *journal) findings() (all []finding) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, i := range j.incidents {
		var cause string
		if j.busy && i.starvation() {
			cause = "Busy machine"
		}
		for _, e := range j.episodes {
			if !i.at.Before(e.from) && !i.at.After(e.to) && slices.Contains(e.excuses, i.kind) {
				cause = e.name
			}
		}
		n := slices.IndexFunc(all, func(f finding) bool { return f.kind == i.kind && f.cause == cause })
		if n < 0 {
			n = len(all)
			all = append(all, finding{incident: i, cause: cause})
		}
		all[n].count++
		all[n].last = i.at
	}
	return all
}

func (j *journal) unexplained() error {
	var texts []string
	for _, f := range j.findings() {
		if f.cause == "" {
			texts = append(texts, fmt.Sprintf("%s, %d times: %.300s", f.kind, f.count, f.text))
		}
	}
	if texts != nil {
		return fmt.Errorf("%s", strings.Join(texts, "; "))
	}
	return nil
}
