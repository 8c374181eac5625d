package desired

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

const (
	// pollInterval separates the comparisons with the node's memory, which need no hashing and no query of their own.
	pollInterval = 2 * time.Second
	// rereadInterval bounds the delay after a lost notification about the shadow.
	rereadInterval = time.Minute

	stepTimeout = 15 * time.Second
	retryLimit  = 30 * time.Second
	// failuresQuiet attempts may fail before an error is shown, because a failover is no news.
	failuresQuiet = 3
	repeatsMax    = 3
)

// content is a version of a part. Sites share equal blobs.
type content struct {
	source any // from which the blobs were made
	digest string
	blobs  map[string]unique.Handle[string]
}

// site is the state of one connection. Its fields belong to run, unless noted.
type site struct {
	*Service
	conn Conn
	wake chan struct{} // the shadow or the report has changed

	parts  map[manifest.Part]content // written by run under Service.mu
	report *manifest.Report          // under Service.mu; nil until the agent has sent one

	sent         []byte // the latest manifest.Desired
	sentAt       time.Time
	repeats      int       // of sent
	synchronized time.Time // of the shadow and the agent; zero after a change
	failures     int       // consecutive polls
	loadErr      error
}

func (t *site) notify() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

func (t *site) run(ctx context.Context) {
	poll := time.NewTimer(0)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
			t.synchronized = time.Time{}
			_ = withTimeout(ctx, t.synchronize) // the next poll retries, and reports the error
		case <-poll.C:
			t.poll(ctx)
			poll.Reset(retry.Spread(retry.Delay(t.failures, pollInterval, retryLimit)))
		}
	}
}

func (t *site) poll(ctx context.Context) {
	t.loadErr = withTimeout(ctx, t.load)
	err := t.loadErr
	if t.failures > 0 || time.Since(t.synchronized) > rereadInterval {
		err = errors.Join(err, withTimeout(ctx, t.synchronize))
	}
	if err == nil {
		t.failures = 0
	} else if t.failures++; t.failures == failuresQuiet+1 {
		t.logger.Warn("cannot synchronize the settings of a site", "device", t.conn.Site(), "err", err)
	}
}

func withTimeout(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return step(ctx)
}

// load updates the parts that do not come from the shadow. A part that fails keeps its version.
func (t *site) load(ctx context.Context) error {
	if _, loaded := t.parts[manifest.Devices]; !loaded {
		if err := t.deps.Sync(ctx); err != nil {
			return fmt.Errorf("read the settings: %w", err)
		}
	}
	devices := t.conn.Devices()
	if len(devices) == 0 {
		return nil // the site has been deleted, and its connection is about to close
	}
	return errors.Join(t.setFiles(manifest.Devices, manifest.Single(strings.Join(devices, ","))),
		t.setFiles(manifest.Mappings, t.deps.Mappings()), t.loadAnalytics(ctx, devices))
}

func (t *site) loadAnalytics(ctx context.Context, devices edgeproto.Devices) error {
	analytics, err := t.deps.Analytics(ctx, t.conn.Site(), devices)
	if err != nil {
		return fmt.Errorf("collect the rules and models: %w", err)
	}
	return t.set(manifest.Analytics, analytics, func() (manifest.Files, error) { return manifest.SplitAnalytics(analytics) })
}

func (t *site) setFiles(part manifest.Part, files manifest.Files) error {
	return t.set(part, files, func() (manifest.Files, error) { return files, nil })
}

// set encodes a part if its source has changed.
func (t *site) set(part manifest.Part, source any, encode func() (manifest.Files, error)) error {
	if reflect.DeepEqual(source, t.parts[part].source) {
		return nil
	}
	files, err := encode()
	if err != nil {
		return err
	}
	digest, blobs := files.Blobs()
	c, size := content{source, digest, map[string]unique.Handle[string]{}}, 0
	for digest, blob := range blobs {
		c.blobs[digest] = unique.Make(blob)
		size += len(blob)
	}
	if size > manifest.PartBytesMax {
		return fmt.Errorf("the %s have %d bytes, the limit for a site is %d MiB", part, size, manifest.PartBytesMax>>20)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.parts[part], t.synchronized = c, time.Time{}
	return nil
}

// announce sends changed versions. It repeats unanswered ones a few times, because a congested connection drops QoS 0.
func (t *site) announce(d manifest.Desired) {
	message, _ := json.Marshal(d) // strings cannot fail
	switch {
	case !bytes.Equal(message, t.sent):
		t.sent, t.repeats = message, 0
	case time.Since(t.sentAt) < rereadInterval || t.repeats == repeatsMax || t.answered(d):
		return
	default:
		t.repeats++
	}
	t.sentAt = time.Now()
	t.conn.Send(manifest.TopicDesired, message)
}

func (t *site) answered(d manifest.Desired) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.report != nil && !slices.ContainsFunc(manifest.Parts, func(part manifest.Part) bool {
		state, _ := t.report.Outcome(d, part)
		return state == manifest.Pending
	})
}

// synchronize tells the agent first, so that a shadow that cannot be written does not hold back its settings.
func (t *site) synchronize(ctx context.Context) error {
	stored, err := t.readShadow(ctx)
	if err != nil {
		return err
	}
	if t.deps.Withheld != nil && t.deps.Withheld() && len(stored.Desired.Digests) > 0 { // a new site has none to keep
		return nil
	}
	if err := t.setFiles(manifest.Config, manifest.Single(stored.ConfigText())); err != nil {
		return err
	}
	d := manifest.Desired{Digests: manifest.Digests{}, Retry: stored.Target().Retry}
	for part, c := range t.parts {
		d.Digests[part] = c.digest
	}
	t.announce(d)
	if err = t.writeShadow(ctx, &stored, d.Digests); err == nil {
		t.synchronized = time.Now()
	}
	return err
}
