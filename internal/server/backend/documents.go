package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// changeDocument edits a setting, and waits until it is in force.
func (b *Backend) changeDocument(ctx context.Context, kind, name string, edit func(old string) (string, error)) error {
	if err := b.Documents.Change(ctx, kind, name, edit); err != nil {
		return refused(err)
	}
	return b.awaitChange(ctx, kind)
}

// awaitChange waits until all reachable nodes use the documents of a kind, and the shards have their copy.
// In a transaction, each wait happens once, after the commit.
func (b *Backend) awaitChange(ctx context.Context, kind string) error {
	err := settings.AfterCommitOnce(ctx, kind, func(ctx context.Context) error { return b.inForce(ctx, kind) })
	for _, k := range settingKinds() {
		if err == nil && k.await != nil && slices.Contains(k.copy.Documents, kind) {
			err = settings.AfterCommitOnce(ctx, "copy of "+k.copy.Name, func(ctx context.Context) error { return k.await(b, ctx, k.copy.Check) })
		}
	}
	return err
}

// replace is the edit that stores a text.
func replace(text string) func(string) (string, error) {
	return func(string) (string, error) { return text, nil }
}

// remove is the edit that deletes a document, or returns notFound.
func remove(notFound error) func(string) (string, error) {
	return func(old string) (string, error) {
		if old == "" {
			return "", notFound
		}
		return "", nil
	}
}

func (b *Backend) removeDocument(ctx context.Context, kind, noun, name string) error {
	return b.changeDocument(ctx, kind, name, remove(fmt.Errorf("%s %s: %w", noun, name, v1.ErrNotFound)))
}

// refused makes a setting that is not accepted the caller's mistake.
func refused(err error) error {
	if errors.As(err, new(*settings.InvalidError)) {
		return kindError{err, v1.ErrInvalid}
	}
	return err
}
