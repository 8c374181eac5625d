package hawkbit

import (
	"context"
	"sync"
	"time"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// lateRestart is how long a device is still asked after its update has timed out or was canceled. It may boot the
	// image yet, and a rollback starts only when it reports that version.
	lateRestart = 24 * time.Hour
	// Zephyr polls again as soon as it has sent its attributes, until they are no longer requested. So after
	// repeatsMax answers within repeatsWindow, one poll does not request them.
	repeatsMax    = 3
	repeatsWindow = time.Minute
)

// awaitsVersion reports whether to request the attributes again: rauc-hawkbit-updater closes an action before the
// restart, and sends attributes only on request.
func (s *Service) awaitsVersion(ctx context.Context, id string) (bool, error) {
	fleet := s.Library.Fleet
	if fleet == nil || s.repeats.pause(id) {
		return false, nil
	}
	list, err := fleet.Executions(ctx, id)
	if err != nil {
		return false, err
	}
	var last jobstate.Execution // the update that the device began last
	var attribute, version string
	for _, e := range list {
		if a, name := fleet.Installs(e.Job); a != nil && e.StartedAt > last.StartedAt {
			last, attribute, version = e, name, a.Version
		}
	}
	interrupted := last.Status == jobstate.TimedOut || last.Status == jobstate.Canceled
	if last.Status != jobstate.Confirming && (!interrupted || clock.Now().Sub(time.UnixMicro(last.EndedAt)) > lateRestart) {
		return false, nil
	}
	p, err := fleet.Profile(ctx, id) // the status of an execution follows the attribute with a delay
	return err == nil && p.Attributes[attribute] != version, err
}

// repeats counts how often devices have sent their attributes to this node, in this window and the one before.
type repeats struct {
	mu                sync.Mutex
	rotated           time.Time
	current, previous map[string]int
}

func (r *repeats) add(id string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if age := now.Sub(r.rotated); age > repeatsWindow {
		r.rotated, r.previous, r.current = now, r.current, map[string]int{}
		if age > 2*repeatsWindow {
			r.previous = nil
		}
	}
	r.current[id]++
}

// pause reports whether the device has reached repeatsMax, and then counts anew.
func (r *repeats) pause(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current[id]+r.previous[id] < repeatsMax {
		return false
	}
	delete(r.current, id)
	delete(r.previous, id)
	return true
}

// reset forgets the answers of a device.
func (r *repeats) reset(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.current, id)
	delete(r.previous, id)
}
