package desired

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

func (t *site) shadowID() shadowstate.ID {
	return shadowstate.ID{Thing: t.conn.Site(), Name: manifest.ShadowName}
}

func (t *site) readShadow(ctx context.Context) (manifest.Shadow, error) {
	answer, err := t.deps.Shadows.Read(ctx, t.shadowID(), false)
	if hasCode(err, http.StatusNotFound) {
		return manifest.Shadow{}, nil
	}
	var document struct{ State json.RawMessage }
	if err == nil {
		err = json.Unmarshal(answer.Document, &document)
	}
	if err != nil {
		return manifest.Shadow{}, fmt.Errorf("read the shadow: %w", err)
	}
	return manifest.ParseShadow(document.State), nil
}

// writeShadow updates the cluster's fields of the shadow, if any differs.
func (t *site) writeShadow(ctx context.Context, stored *manifest.Shadow, digests manifest.Digests) error {
	t.mu.Lock()
	r := t.report
	t.mu.Unlock()
	err := t.patchShadow(ctx, stored, digests, r)
	if r == nil || !hasCode(err, http.StatusRequestEntityTooLarge) {
		return err
	}
	// The configuration has nearly filled the shadow.
	brief := manifest.Report{Digests: r.Digests, Retry: r.Retry, Failures: map[manifest.Part]manifest.Failure{}}
	for part, f := range r.Failures {
		f.Cause = "the shadow is full: see sluice gateway show"
		brief.Failures[part] = f
	}
	return t.patchShadow(ctx, stored, digests, &brief)
}

func hasCode(err error, code int) bool {
	var rejected *shadowstate.Error
	return errors.As(err, &rejected) && rejected.Code == code
}

func (t *site) patchShadow(ctx context.Context, stored *manifest.Shadow, digests manifest.Digests, r *manifest.Report) error {
	state, desired, reported := patch{}, patch{}, patch{}
	desired.object("digests", difference(stored.Desired.Digests, digests))
	if t.loadErr == nil {
		desired.text("error", stored.Desired.Error, "")
	} else if t.failures >= failuresQuiet {
		desired.text("error", stored.Desired.Error, fmt.Sprintf("%.500s", t.loadErr))
	}
	if r != nil {
		reported.object("digests", difference(stored.Reported.Digests, r.Digests))
		reported.object("failures", difference(stored.Reported.Failures, r.Failures))
		reported.text("retry", stored.Reported.Retry, r.Retry)
	}
	state.object("desired", desired)
	state.object("reported", reported)
	if len(state) == 0 {
		return nil
	}
	payload, err := json.Marshal(patch{"state": state})
	if err == nil {
		_, err = t.deps.Shadows.Do(ctx, &shadowstate.Call{Operation: shadowstate.Update, ID: t.shadowID(), Payload: payload, Writer: "cluster"})
	}
	if err != nil {
		return fmt.Errorf("update the shadow: %w", err)
	}
	return nil
}

// patch is an object in a shadow update, in which nil removes a member.
type patch map[string]any

func (p patch) object(key string, changes patch) {
	if len(changes) > 0 {
		p[key] = changes
	}
}

func (p patch) text(key, from, to string) {
	switch to {
	case from:
	case "":
		p[key] = nil
	default:
		p[key] = to
	}
}

func difference[V comparable](from, to map[manifest.Part]V) patch {
	p := patch{}
	for _, part := range manifest.Parts {
		old, had := from[part]
		if v, has := to[part]; has && (!had || v != old) {
			p[string(part)] = v
		} else if had && !has {
			p[string(part)] = nil
		}
	}
	return p
}
