package deadletters

import (
	"context"
	"errors"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/store/postgres"
)

// Letters answers for what only a shared database has: that of this node is everybody's.
type Letters struct{ *postgres.DB }

// DeadLetters lists the rows that the database refused, newest first.
func (d Letters) DeadLetters(ctx context.Context, q DeadLetterQuery) ([]v1.DeadLetter, error) {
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

// DeadLetter is one of them; ErrNotFound when there is no such letter.
func (d Letters) DeadLetter(ctx context.Context, id int64) (v1.DeadLetter, error) {
	l, err := d.DB.DeadLetter(ctx, id)
	return describeLetter(&l), letterError(err)
}

// ReplayDeadLetter stores such a row and removes the letter; ErrConflict when
// the database refuses it still, ErrNotFound when there is no such letter.
func (d Letters) ReplayDeadLetter(ctx context.Context, id int64) error {
	return letterError(d.DB.ReplayDeadLetter(ctx, id))
}

// DropDeadLetter removes a letter and the row with it; ErrNotFound as above.
func (d Letters) DropDeadLetter(ctx context.Context, id int64) error {
	return letterError(d.DB.DropDeadLetter(ctx, id))
}

func letterError(err error) error {
	switch {
	case errors.As(err, new(*postgres.RefusedError)), errors.Is(err, postgres.ErrNotReplayable):
		return fmt.Errorf("%w: %w", v1.ErrConflict, err)
	case errors.Is(err, postgres.ErrNoLetter):
		return coordinator.WithKind(err, v1.ErrNotFound)
	}
	return err
}
