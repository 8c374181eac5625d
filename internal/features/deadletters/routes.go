package deadletters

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
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

type routes struct {
	*httpapi.Server
	cluster *coordinator.Coordinator
}

// AddRoutes adds the routes of dead letters and accepted losses to a server.
func AddRoutes(server *httpapi.Server, cluster *coordinator.Coordinator) {
	s := &routes{Server: server, cluster: cluster}
	s.databaseRoutes()
}

// DeadLetterQuery selects dead letters, newest first.
type DeadLetterQuery struct {
	Device   string // "" is every device
	From, To int64  // of Created, microseconds, inclusive and exclusive
	Before   int64  // only with smaller ids; 0 is all
	Limit    int    // > 0
}

// database is an error with the embedded store.
func (s *routes) database() (Letters, error) {
	if s.cluster.Database == nil {
		return Letters{}, httpapi.Problemf(http.StatusNotFound, "dead letters require a PostgreSQL store; this cluster uses the embedded store")
	}
	return Letters{s.cluster.Database}, nil
}

func (s *routes) databaseRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "deadletters", Method: http.MethodGet, Path: "/api/v1/deadletters", Summary: "List rows rejected by the database (dead letters), newest first",
		Parameters: slices.Concat([]*huma.Param{httpapi.DeviceParam()}, httpapi.PeriodParams(), httpapi.PageParams(v1.QuarantineLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listDeadLetters)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "deadletter", Method: http.MethodGet, Path: "/api/v1/deadletters/{id}", Summary: "Get a dead letter with its original message",
		Parameters: []*huma.Param{httpapi.PathParam("id", "dead letter id")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.DeadLetter, error) {
		id := pathNumber(p)
		if err := p.Err(); err != nil {
			return v1.DeadLetter{}, err
		}
		db, err := s.database()
		if err != nil {
			return v1.DeadLetter{}, err
		}
		return db.DeadLetter(ctx, id)
	})
	letter := []*huma.Param{httpapi.PathParam("id", "dead letter id")}
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "replayDeadLetter", Method: http.MethodPost, Path: "/api/v1/deadletters/{id}/replay", Summary: "Retry storing a dead letter", Parameters: letter,
	}, s.onDatabase(Letters.ReplayDeadLetter))
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "dropDeadLetter", Method: http.MethodDelete, Path: "/api/v1/deadletters/{id}", Summary: "Permanently delete a dead letter", Parameters: letter,
	}, s.onDatabase(Letters.DropDeadLetter))
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "acceptLoss", Method: http.MethodPost, Path: "/api/v1/shards/{id}/accept-loss",
		Summary: "Accept data loss reported by an alarm: rows missing from both store and log, or a log rollback", Parameters: []*huma.Param{httpapi.PathParam("id", "shard")},
	}, func(ctx context.Context, p *httpapi.Params) error {
		id := pathNumber(p)
		if err := p.Err(); err != nil {
			return err
		}
		if id > math.MaxUint32 {
			return fmt.Errorf("shard %d: %w", id, v1.ErrNotFound)
		}
		return s.cluster.Shards.AcceptLoss(ctx, telemetry.ShardID(id))
	})
}

// onDatabase does something to a dead letter; it is an error with the embedded store.
func (s *routes) onDatabase(do func(Letters, context.Context, int64) error) func(context.Context, *httpapi.Params) error {
	return func(ctx context.Context, p *httpapi.Params) error {
		id := pathNumber(p)
		if err := p.Err(); err != nil {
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
func pathNumber(p *httpapi.Params) int64 {
	n, err := strconv.ParseInt(p.Path("id"), 10, 64)
	if err != nil || n < 0 {
		p.Problemf("id %q is not a number: use an id from the list", p.Path("id"))
	}
	return n
}

func (s *routes) listDeadLetters(ctx context.Context, p *httpapi.Params) (list v1.DeadLetterList, err error) {
	db, err := s.database()
	if err != nil {
		return list, err
	}
	q := DeadLetterQuery{Device: p.Device()}
	q.From, q.To = p.Period()
	limit := p.Limit(v1.QuarantineLimitMax)
	q.Limit = limit + 1
	if pos := p.Position(); pos != nil {
		before, err := strconv.ParseInt(pos.ID, 10, 64)
		if err != nil || before <= 0 {
			p.Problemf("invalid cursor %q for this list: pass the value of next unchanged, or omit it to start over", p.Query.Get("cursor"))
		}
		q.Before = before
	}
	list.DeadLetters, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, db.DeadLetters, func(l *v1.DeadLetter) string {
		return httpapi.EncodePosition(httpapi.Position{Time: int64(l.Created), ID: strconv.FormatInt(l.ID, 10)})
	})
	return list, err
}
