package operations

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const (
	changeMax          = 7 * 24 * time.Hour // keeps a typing error from being for ever
	changeTextBytesMax = 256
)

// leased are the kinds of changes that clients announce. The others are the nodes' own.
var leased = []guard.Kind{guard.Pause, guard.Upgrade, guard.Backup, guard.Restore}

func leasedKind(name string) (guard.Kind, error) {
	if !slices.Contains(leased, guard.Kind(name)) {
		return "", fmt.Errorf("cannot begin or end a change of kind %q: use one of %v: %w", name, leased, v1.ErrInvalid)
	}
	return guard.Kind(name), nil
}

// Changes returns the changes of membership that are in progress.
func (b *Service) Changes(ctx context.Context) (out []v1.Change, err error) {
	v, err := b.Guard.View(ctx)
	if err != nil {
		return nil, err
	}
	moment := func(t time.Time) *v1.Time {
		if t.IsZero() {
			return nil
		}
		return new(v1.Time(clock.Micros(t)))
	}
	for _, c := range v.Underway() {
		out = append(out, v1.Change{Kind: string(c.Kind), What: c.String(), Since: moment(c.Since), Until: moment(c.Until)})
	}
	return out, nil
}

// BeginChange announces a change for a while, or renews it.
func (b *Service) BeginChange(ctx context.Context, name string, r v1.ChangeRequest) error {
	kind, err := leasedKind(name)
	if err != nil {
		return err
	}
	while, err := duration.Parse(r.For)
	switch text := r.ID + r.What; {
	case err != nil || while < time.Second || while > changeMax:
		return fmt.Errorf("invalid duration %q in parameter for: use 1s to 7d: %w", r.For, v1.ErrInvalid)
	case r.ID == "" && kind != guard.Pause:
		return fmt.Errorf("id is required: use any string unique to this client: %w", v1.ErrInvalid)
	case len(text) > changeTextBytesMax || slices.ContainsFunc([]rune(text), unicode.IsControl):
		return fmt.Errorf("parameters id and what must be single lines, at most %d bytes in total: %w", changeTextBytesMax, v1.ErrInvalid)
	}
	return b.Guard.Begin(ctx, guard.Change{Kind: kind, ID: r.ID, What: r.What, Until: time.Now().Add(while).UTC()})
}

// EndChange ends the one with that id, or whichever it is if id is "".
func (b *Service) EndChange(ctx context.Context, name, id string) error {
	kind, err := leasedKind(name)
	if err != nil {
		return err
	}
	if id != "" {
		return b.Guard.End(ctx, kind, id)
	}
	v, err := b.Guard.View(ctx)
	if err != nil {
		return err
	}
	for _, c := range guard.Announced(v.State, v.Now) {
		if c.Kind == kind {
			return b.Guard.End(ctx, kind, c.ID)
		}
	}
	return nil
}
