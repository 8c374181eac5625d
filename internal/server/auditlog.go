package server

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
)

// AuditLog is what the cluster keeps of who did what.
type AuditLog interface {
	// AuditLines passes records to each, as lines of JSON.
	AuditLines(ctx context.Context, s auditlog.Selection, each func(line []byte) error) error
	// VerifyAudit has all replicas compute the chains again, up to a position: the newest record where it names none.
	VerifyAudit(ctx context.Context, upTo auditlog.Position) (v1.AuditCheck, error)
	// AuditLimits say how much is kept, and SetAuditLimits changes that.
	AuditLimits(ctx context.Context) (v1.AuditLimits, error)
	SetAuditLimits(ctx context.Context, l v1.AuditLimits) error
}

func (s *Server) auditRoutes(mux *http.ServeMux) {
	if s.backend.AuditLog == nil {
		return
	}
	const path = "/api/v1/audit"
	s.plain(mux, rbac.Admin, huma.Operation{
		OperationID: "audit", Method: http.MethodGet, Path: path, Summary: "Read the audit log",
		Description: "One JSON line per record, exactly as written, in approximate time order. Each record contains the SHA-256 of the previous line in its log.",
		Parameters: append([]*huma.Param{
			queryParam("after", "return only records after this position in each log, such as acts:812,devices:3,refusals:95. Returns 409 if a log is shorter. After a restore a log may have grown again, so compare chain.prev with the hash of the last record read", stringSchema()),
			queryParam("log", "acts, devices or refusals", stringSchema()),
			queryParam("who", "filter by actor", stringSchema()),
			queryParam("action", "filter by action, such as evict", stringSchema()),
		}, periodParams()...),
		Responses: map[string]*huma.Response{"200": {Description: "Audit records", Content: map[string]*huma.MediaType{"application/x-ndjson": {Schema: stringSchema()}}}},
	}, s.getAudit)
	register(s, rbac.Admin, huma.Operation{
		OperationID: "check-audit", Method: http.MethodGet, Path: path + "/check", Summary: "Verify the audit log's hash chain on all replicas",
		Parameters:    []*huma.Param{queryParam("at", "records whose hashes to return, such as acts:812,refusals:95; default: the newest", stringSchema())},
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.AuditCheck, error) {
		at, err := audit.ParsePosition(p.query.Get("at"))
		if err != nil {
			return v1.AuditCheck{}, invalid("%v", err)
		}
		out, err := s.backend.AuditLog.VerifyAudit(ctx, at)
		out.Logs, out.Replicas = notNil(out.Logs), notNil(out.Replicas)
		return out, err
	})
	register(s, rbac.Admin, huma.Operation{OperationID: "audit-limits", Method: http.MethodGet, Path: path + "/limits", Summary: "Get audit log retention limits", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.AuditLimits, error) {
			return s.backend.AuditLog.AuditLimits(ctx)
		})
	receive(s, rbac.Admin, huma.Operation{OperationID: "set-audit-limits", Method: http.MethodPut, Path: path + "/limits", Summary: "Set audit log retention limits", DefaultStatus: http.StatusOK},
		func(ctx context.Context, l *v1.AuditLimits) (v1.AuditLimits, error) {
			if err := s.backend.AuditLog.SetAuditLimits(ctx, *l); err != nil {
				return v1.AuditLimits{}, err
			}
			return s.backend.AuditLog.AuditLimits(ctx)
		})
}

func (s *Server) getAudit(w http.ResponseWriter, r *http.Request, p *params) error {
	q := auditlog.Selection{Log: p.query.Get("log"), Who: p.query.Get("who"), Action: p.query.Get("action")}
	if _, ok := chain.LogOf(q.Log); !ok && q.Log != "" {
		p.problem("invalid log %q: use acts, devices or refusals", q.Log)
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
		return newProblem(http.StatusConflict, "%v: the cluster was restored, rolled back or recovered, or is a different cluster; read that log from the beginning", err)
	}
	if err == nil {
		_ = out.Flush() // the client is gone if this fails
	}
	return err
}
