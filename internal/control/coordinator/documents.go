package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// ChangeDocument edits a setting, and waits until it is in force.
func (b *Coordinator) ChangeDocument(ctx context.Context, kind, name string, edit func(old string) (string, error)) error {
	if err := b.Documents.Change(ctx, kind, name, edit); err != nil {
		return AsInvalid(err)
	}
	return b.AwaitChange(ctx, kind)
}

// AwaitChange waits until all reachable nodes use the documents of a kind, and the shards have their copy.
// In a transaction, each wait happens once, after the commit.
func (b *Coordinator) AwaitChange(ctx context.Context, kind string) error {
	err := settings.AfterCommitOnce(ctx, kind, func(ctx context.Context) error { return b.AwaitSettings(ctx, kind) })
	for _, c := range b.Copies {
		if err == nil && slices.Contains(c.Documents, kind) {
			err = settings.AfterCommitOnce(ctx, "copy of "+c.Name, func(ctx context.Context) error { return c.Await(b, ctx, c.Check) })
		}
	}
	return err
}

// ReplaceWith is the edit that stores a text.
func ReplaceWith(text string) func(string) (string, error) {
	return func(string) (string, error) { return text, nil }
}

// RemoveOr is the edit that deletes a document, or returns notFound.
func RemoveOr(notFound error) func(string) (string, error) {
	return func(old string) (string, error) {
		if old == "" {
			return "", notFound
		}
		return "", nil
	}
}

// RemoveDocument deletes a setting. noun names its kind in the error if it does not exist.
func (b *Coordinator) RemoveDocument(ctx context.Context, kind, noun, name string) error {
	return b.ChangeDocument(ctx, kind, name, RemoveOr(fmt.Errorf("%s %s: %w", noun, name, v1.ErrNotFound)))
}

// AsInvalid makes a setting that is not accepted the caller's mistake.
func AsInvalid(err error) error {
	if errors.As(err, new(*settings.InvalidError)) {
		return WithKind(err, v1.ErrInvalid)
	}
	return err
}
