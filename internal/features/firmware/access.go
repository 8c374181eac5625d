package firmware

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

// ErrNotAssigned is wrapped when a device requests firmware that is not assigned to it.
var ErrNotAssigned = errors.New("firmware is not assigned to the device")

// Fleet answers questions about devices. No answer is stale, and an unknown device is no error.
type Fleet interface {
	// Executions lists the job executions of a device.
	Executions(ctx context.Context, device string) ([]jobstate.Execution, error)
	// Document is that of a job as the device gets it, nil if the device does not have the job.
	Document(ctx context.Context, device, job string) ([]byte, error)
	// Profile describes a device.
	Profile(ctx context.Context, device string) (Profile, error)
	// Installs returns the artefact of a rollout's job and the attribute that confirms it; nil for any other job.
	Installs(job string) (a *manifest.Artefact, attribute string)
}

// Profile is the part of a device's state that concerns firmware.
type Profile struct {
	Blocked    bool // suspended or retired
	Attributes map[string]string
}

// Authorize returns nil if a job that was released to the device, and has neither failed nor been canceled, installs
// the artefact or names it in its document. A refusal wraps ErrNotAssigned; after any other error the answer is unknown.
func (l *Library) Authorize(ctx context.Context, device string, a *manifest.Artefact) error {
	return l.authorize(ctx, device, a, false)
}

// AuthorizeStream is Authorize for the many requests of one download over MQTT: a grant is reused for two seconds.
// An anonymous client can use any device name, so it is only kept from the firmware of another model.
func (l *Library) AuthorizeStream(ctx context.Context, device string, a *manifest.Artefact, anonymous bool) error {
	key := grant{device, a.SHA256, anonymous}
	if l.grants.has(key) {
		return nil
	}
	err := l.authorize(ctx, device, a, anonymous)
	if err == nil {
		l.grants.add(key)
	}
	return err
}

func (l *Library) authorize(ctx context.Context, device string, a *manifest.Artefact, anonymous bool) error {
	if l.Fleet == nil {
		return manifest.Errorf(ErrNotAssigned, "this node cannot check device jobs")
	}
	p, err := l.Fleet.Profile(ctx, device)
	switch model := p.Attributes["model"]; {
	case err != nil:
		return fmt.Errorf("read device %s: %w", device, err)
	case p.Blocked:
		return manifest.Errorf(ErrNotAssigned, "device %s is suspended or retired", device)
	case anonymous && (model == "" || model == a.Model):
		return nil
	}
	assigned, err := l.assigned(ctx, device, a)
	if err != nil {
		return fmt.Errorf("read the jobs of %s: %w", device, err)
	} else if !assigned {
		return manifest.Errorf(ErrNotAssigned, "no current job of device %s uses this firmware", device)
	}
	return nil
}

func (l *Library) assigned(ctx context.Context, device string, a *manifest.Artefact) (bool, error) {
	list, err := l.Fleet.Executions(ctx, device)
	if err != nil {
		return false, err
	}
	var others []string // jobs that are not of a rollout
	for i := range list {
		e := &list[i]
		if e.QueuedAt == 0 || e.Status > jobstate.Succeeded {
			continue
		}
		if installs, _ := l.Fleet.Installs(e.Job); installs != nil && installs.SHA256 == a.SHA256 {
			return true, nil
		} else if installs == nil && !e.Status.Ended() {
			others = append(others, e.Job)
		}
	}
	for _, job := range others {
		document, err := l.Fleet.Document(ctx, device, job)
		if err != nil {
			return false, err
		}
		if l.catalog().names(document, a) {
			return true, nil
		}
	}
	return false, nil
}

// streamReference matches a JSON string value, or the level of a topic, that could be the name of a stream.
var streamReference = regexp.MustCompile(`(?:[:,\[]\s*"|/streams\\?/)([A-Za-z0-9_-]+)["/\\]`)

// names reports whether an expanded job document has a link to the file of an artefact, or the name of its stream.
func (c *catalog) names(document []byte, a *manifest.Artefact) bool {
	for _, m := range streamReference.FindAllSubmatch(document, -1) {
		if b := c.byStream[string(m[1])]; b != nil && b.SHA256 == a.SHA256 {
			return true
		}
	}
	for _, b := range c.artefacts {
		if b.SHA256 == a.SHA256 && bytes.Contains(document, []byte(linkFolder(b))) {
			return true
		}
	}
	return false
}

// grantLife bounds how long a stream is served after its job was canceled.
const grantLife = 2 * time.Second

type grant struct {
	device, sha256 string
	anonymous      bool
}

// grantCache holds the grants of the current interval of grantLife.
type grantCache struct {
	mu      sync.Mutex
	expires time.Time
	grants  map[grant]bool
}

func (c *grantCache) has(g grant) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.grants[g] && time.Now().Before(c.expires)
}

func (c *grantCache) add(g grant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.expires) {
		c.expires, c.grants = now.Add(grantLife), map[grant]bool{}
	}
	c.grants[g] = true
}
