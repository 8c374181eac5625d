package api

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/audit"
	"github.com/sluice-iot/sluice/audit/chain"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

// AuditLog is what the cluster keeps of who did what.
type AuditLog interface {
	// AuditLines passes records to each, as lines of JSON.
	AuditLines(ctx context.Context, s audit.Selection, each func(line []byte) error) error
	// VerifyAudit has all replicas compute the chains again, up to a position: the newest record where it names none.
	VerifyAudit(ctx context.Context, upTo audit.Position) (AuditCheck, error)
	// AuditLimits say how much is kept, and SetAuditLimits changes that.
	AuditLimits(ctx context.Context) (AuditLimits, error)
	SetAuditLimits(ctx context.Context, l AuditLimits) error
}

// AuditCheck answers GET /api/v1/audit/check.
type AuditCheck struct {
	Logs     []chain.Extent `json:"logs" nullable:"false" doc:"what the leader has"`
	Replicas []AuditReplica `json:"replicas" nullable:"false"`
}

// AuditReplica is one copy of the audit log.
type AuditReplica struct {
	Node  telemetry.NodeID `json:"node"`
	Wrong []string         `json:"wrong,omitempty" doc:"what is not as it was written, or as the others have it"`
	Error string           `json:"error,omitempty" doc:"why the node has not said"`
}

// AuditLimits are the body of PUT /api/v1/audit/limits.
type AuditLimits struct {
	MiB int64  `json:"mib" example:"64" doc:"of all lines, 1 to 1024: half for acts, a quarter each for devices and refusals. Compressed they take a tenth of that, in memory"`
	Age string `json:"age" example:"90d" doc:"7d to 3660d"`
}

func (l *AuditLimits) details() map[string]string {
	return map[string]string{"mib": strconv.FormatInt(l.MiB, 10), "age": l.Age}
}

func (s *Server) auditRoutes(mux *http.ServeMux) {
	if s.backend.AuditLog == nil {
		return
	}
	const path = "/api/v1/audit"
	s.plain(mux, auth.Admin, huma.Operation{
		OperationID: "audit", Method: http.MethodGet, Path: path, Summary: "Who did what, from where and with what outcome",
		Description: "A line of JSON for each record, as it was written, about in the order of time. Each names the SHA-256 of the line before it in its log.",
		Parameters: append([]*huma.Param{
			queryParam("after", "only what follows: the last record that is known of each log, as acts:812,devices:3,refusals:95. 409 if a log is shorter; after a restore it may have grown again, so compare chain.prev with the hash of that record", stringSchema()),
			queryParam("log", "acts, devices or refusals", stringSchema()),
			queryParam("who", "only what this one did", stringSchema()),
			queryParam("action", "only this, evict for example", stringSchema()),
		}, periodParams()...),
		Responses: map[string]*huma.Response{"200": {Description: "The records", Content: map[string]*huma.MediaType{"application/x-ndjson": {Schema: stringSchema()}}}},
	}, s.getAudit)
	register(s, auth.Admin, huma.Operation{
		OperationID: "check-audit", Method: http.MethodGet, Path: path + "/check", Summary: "Have all replicas of the audit log compute its hashes again",
		Parameters:    []*huma.Param{queryParam("at", "the hashes of these records, as acts:812,refusals:95; otherwise of the newest ones", stringSchema())},
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (AuditCheck, error) {
		at, err := audit.ParsePosition(p.query.Get("at"))
		if err != nil {
			return AuditCheck{}, invalid("%v", err)
		}
		out, err := s.backend.AuditLog.VerifyAudit(ctx, at)
		out.Logs, out.Replicas = notNil(out.Logs), notNil(out.Replicas)
		return out, err
	})
	register(s, auth.Admin, huma.Operation{OperationID: "audit-limits", Method: http.MethodGet, Path: path + "/limits", Summary: "How much of the audit log is kept", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (AuditLimits, error) { return s.backend.AuditLog.AuditLimits(ctx) })
	receive(s, auth.Admin, huma.Operation{OperationID: "set-audit-limits", Method: http.MethodPut, Path: path + "/limits", Summary: "Change how much of the audit log is kept", DefaultStatus: http.StatusOK},
		func(ctx context.Context, l *AuditLimits) (AuditLimits, error) {
			if err := s.backend.AuditLog.SetAuditLimits(ctx, *l); err != nil {
				return AuditLimits{}, err
			}
			return s.backend.AuditLog.AuditLimits(ctx)
		})
}

func (s *Server) getAudit(w http.ResponseWriter, r *http.Request, p *params) error {
	q := audit.Selection{Log: p.query.Get("log"), Who: p.query.Get("who"), Action: p.query.Get("action")}
	if _, ok := chain.LogOf(q.Log); !ok && q.Log != "" {
		p.problem("log is %q: use acts, devices or refusals", q.Log)
	}
	var err error
	if q.After, err = audit.ParsePosition(p.query.Get("after")); err != nil {
		p.problem("after: %v", err)
	}
	from, to := p.period()
	if err := p.err(); err != nil {
		return err
	}
	if from != math.MinInt64 {
		q.From = time.UnixMicro(from)
	}
	if to != math.MaxInt64 {
		q.To = time.UnixMicro(to)
	}
	release, err := s.acquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	out := bufio.NewWriterSize(w, listBufferBytes)
	w.Header().Set("Content-Type", "application/x-ndjson") // a problem has its own
	err = s.backend.AuditLog.AuditLines(r.Context(), q, func(line []byte) error {
		_, _ = out.Write(line) // a bufio.Writer keeps its error
		return out.WriteByte('\n')
	})
	if err != nil && infoOf(r.Context()).res.status != 0 {
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
	if errors.Is(err, audit.ErrAhead) {
		return newProblem(http.StatusConflict, "%v: the cluster was restored, rolled back or recovered, or is another one; read that log from its beginning", err)
	}
	if err == nil {
		_ = out.Flush() // the client is gone if this fails
	}
	return err
}
