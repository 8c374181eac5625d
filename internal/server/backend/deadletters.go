package backend

import (
	"context"
	"errors"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/store/postgres"
)

// database answers for what only a shared database has: that of this node is everybody's.
type database struct{ *postgres.DB }

// DeadLetters implements api.Database.
func (d database) DeadLetters(ctx context.Context, q server.DeadLetterQuery) ([]v1.DeadLetter, error) {
	found, err := d.DB.DeadLetters(ctx, postgres.LetterQuery(q))
	out := make([]v1.DeadLetter, len(found))
	for i := range found {
		out[i] = describeLetter(&found[i])
	}
	return out, err
}

func describeLetter(l *postgres.DeadLetter) v1.DeadLetter {
	return v1.DeadLetter{
		ID: l.ID, Created: v1.Time(l.Created.UnixMicro()), Shard: l.Shard, FromIndex: l.From, ToIndex: l.To,
		Kind: l.Kind, Device: l.Device, SQLState: l.SQLState, Reason: l.Reason, Content: l.Content,
	}
}

// DeadLetter implements api.Database.
func (d database) DeadLetter(ctx context.Context, id int64) (v1.DeadLetter, error) {
	l, err := d.DB.DeadLetter(ctx, id)
	return describeLetter(&l), letterError(err)
}

// ReplayDeadLetter implements api.Database.
func (d database) ReplayDeadLetter(ctx context.Context, id int64) error {
	return letterError(d.DB.ReplayDeadLetter(ctx, id))
}

// DropDeadLetter implements api.Database.
func (d database) DropDeadLetter(ctx context.Context, id int64) error {
	return letterError(d.DB.DropDeadLetter(ctx, id))
}

func letterError(err error) error {
	switch {
	case errors.As(err, new(*postgres.RefusedError)), errors.Is(err, postgres.ErrNotReplayable):
		return fmt.Errorf("%w: %w", v1.ErrConflict, err)
	case errors.Is(err, postgres.ErrNoLetter):
		return kindError{err, v1.ErrNotFound}
	}
	return err
}
