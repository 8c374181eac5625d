package server

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Database is what only a shared database has. All methods may be called on any
// node.
type Database interface {
	// DeadLetters lists the rows that the database refused, newest first.
	DeadLetters(ctx context.Context, q DeadLetterQuery) ([]v1.DeadLetter, error)
	// DeadLetter is one of them; ErrNotFound when there is no such letter.
	DeadLetter(ctx context.Context, id int64) (v1.DeadLetter, error)
	// ReplayDeadLetter stores such a row and removes the letter; ErrConflict when
	// the database refuses it still, ErrNotFound when there is no such letter.
	ReplayDeadLetter(ctx context.Context, id int64) error
	// DropDeadLetter removes a letter and the row with it; ErrNotFound as above.
	DropDeadLetter(ctx context.Context, id int64) error
	// DeletionEffects describes the objects of users that a deletion of data changes, or that block it.
	DeletionEffects(context.Context) ([]string, error)
}

// Losses are rows that neither the store nor the log has any more.
type Losses interface {
	// AcceptLoss lets a shard go on without them; ErrNotFound when it has lost none.
	AcceptLoss(ctx context.Context, shard telemetry.ShardID) error
}

// DeadLetterQuery selects dead letters, newest first.
type DeadLetterQuery struct {
	Device   string // "" is every device
	From, To int64  // of Created, microseconds, inclusive and exclusive
	Before   int64  // only with smaller ids; 0 is all
	Limit    int    // > 0
}

// database is an error with the embedded store.
func (s *Server) database() (Database, error) {
	if s.backend.Database == nil {
		return nil, newProblem(http.StatusNotFound, "dead letters require a PostgreSQL store; this cluster uses the embedded store")
	}
	return s.backend.Database, nil
}

func (s *Server) databaseRoutes() {
	s.deletionEffectsRoute()
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "deadletters", Method: http.MethodGet, Path: "/api/v1/deadletters", Summary: "List rows rejected by the database (dead letters), newest first",
		Parameters: slices.Concat([]*huma.Param{deviceParam()}, periodParams(), pageParams(v1.QuarantineLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listDeadLetters)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "deadletter", Method: http.MethodGet, Path: "/api/v1/deadletters/{id}", Summary: "Get a dead letter with its original message",
		Parameters: []*huma.Param{pathParam("id", "dead letter id")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.DeadLetter, error) {
		id := pathNumber(p)
		if err := p.err(); err != nil {
			return v1.DeadLetter{}, err
		}
		db, err := s.database()
		if err != nil {
			return v1.DeadLetter{}, err
		}
		return db.DeadLetter(ctx, id)
	})
	letter := []*huma.Param{pathParam("id", "dead letter id")}
	s.act(rbac.Operator, huma.Operation{
		OperationID: "replayDeadLetter", Method: http.MethodPost, Path: "/api/v1/deadletters/{id}/replay", Summary: "Retry storing a dead letter", Parameters: letter,
	}, s.onDatabase(Database.ReplayDeadLetter))
	s.act(rbac.Operator, huma.Operation{
		OperationID: "dropDeadLetter", Method: http.MethodDelete, Path: "/api/v1/deadletters/{id}", Summary: "Permanently delete a dead letter", Parameters: letter,
	}, s.onDatabase(Database.DropDeadLetter))
	s.act(rbac.Admin, huma.Operation{
		OperationID: "acceptLoss", Method: http.MethodPost, Path: "/api/v1/shards/{id}/accept-loss",
		Summary: "Accept data loss reported by an alarm: rows missing from both store and log, or a log rollback", Parameters: []*huma.Param{pathParam("id", "shard")},
	}, func(ctx context.Context, p *params) error {
		id := pathNumber(p)
		if err := p.err(); err != nil {
			return err
		}
		if id > math.MaxUint32 || s.backend.Losses == nil {
			return fmt.Errorf("shard %d: %w", id, v1.ErrNotFound)
		}
		return s.backend.Losses.AcceptLoss(ctx, telemetry.ShardID(id))
	})
}

// onDatabase does something to a dead letter; it is an error with the embedded store.
func (s *Server) onDatabase(do func(Database, context.Context, int64) error) func(context.Context, *params) error {
	return func(ctx context.Context, p *params) error {
		id := pathNumber(p)
		if err := p.err(); err != nil {
			return err
		}
		db, err := s.database()
		if err != nil {
			return err
		}
		return do(db, ctx, id)
	}
}

// pathNumber is the id in the path of a letter or a shard.
func pathNumber(p *params) int64 {
	n, err := strconv.ParseInt(p.path("id"), 10, 64)
	if err != nil || n < 0 {
		p.problem("id %q is not a number: use an id from the list", p.path("id"))
	}
	return n
}

func (s *Server) listDeadLetters(ctx context.Context, p *params) (list v1.DeadLetterList, err error) {
	db, err := s.database()
	if err != nil {
		return list, err
	}
	q := DeadLetterQuery{Device: p.device()}
	q.From, q.To = p.period()
	limit := p.limit(v1.QuarantineLimitMax)
	q.Limit = limit + 1
	if pos := p.position(); pos != nil {
		before, err := strconv.ParseInt(pos.ID, 10, 64)
		if err != nil || before <= 0 {
			p.problem("invalid cursor %q for this list: pass the value of next unchanged, or omit it to start over", p.query.Get("cursor"))
		}
		q.Before = before
	}
	list.DeadLetters, list.Next, err = listed(ctx, s, p, limit, q, db.DeadLetters, func(l *v1.DeadLetter) string {
		return encodePosition(Position{Time: int64(l.Created), ID: strconv.FormatInt(l.ID, 10)})
	})
	return list, err
}
