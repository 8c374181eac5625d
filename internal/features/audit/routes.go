package audit

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of the audit log to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.auditRoutes()

	httpapi.AuditFields(server, func(r *v1.AuditLimits) map[string]string {
		return map[string]string{"mib": strconv.FormatInt(r.MiB, 10), "age": r.Age}
	})
}

func (s *routes) auditRoutes() {
	const path = "/api/v1/audit"
	s.RegisterPlain(rbac.Admin, huma.Operation{
		OperationID: "audit", Method: http.MethodGet, Path: path, Summary: "Read the audit log",
		Description: "One JSON line per record, exactly as written, in approximate time order. Each record contains the SHA-256 of the previous line in its log.",
		Parameters: append([]*huma.Param{
			httpapi.QueryParam("after", "return only records after this position in each log, such as acts:812,devices:3,refusals:95. Returns 409 if a log is shorter. After a restore a log may have grown again, so compare chain.prev with the hash of the last record read", httpapi.StringSchema()),
			httpapi.QueryParam("log", "acts, devices or refusals", httpapi.StringSchema()),
			httpapi.QueryParam("who", "filter by actor", httpapi.StringSchema()),
			httpapi.QueryParam("action", "filter by action, such as evict", httpapi.StringSchema()),
		}, httpapi.PeriodParams()...),
		Responses: map[string]*huma.Response{"200": {Description: "Audit records", Content: map[string]*huma.MediaType{"application/x-ndjson": {Schema: httpapi.StringSchema()}}}},
	}, s.getAudit)
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "check-audit", Method: http.MethodGet, Path: path + "/check", Summary: "Verify the audit log's hash chain on all replicas",
		Parameters:    []*huma.Param{httpapi.QueryParam("at", "records whose hashes to return, such as acts:812,refusals:95; default: the newest", httpapi.StringSchema())},
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.AuditCheck, error) {
		at, err := ParsePosition(p.Query.Get("at"))
		if err != nil {
			return v1.AuditCheck{}, httpapi.Invalidf("%v", err)
		}
		out, err := s.service.VerifyAudit(ctx, at)
		out.Logs, out.Replicas = httpapi.NotNil(out.Logs), httpapi.NotNil(out.Replicas)
		return out, err
	})
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{OperationID: "audit-limits", Method: http.MethodGet, Path: path + "/limits", Summary: "Get audit log retention limits", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.AuditLimits, error) {
			return s.service.AuditLimits(ctx)
		})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{OperationID: "set-audit-limits", Method: http.MethodPut, Path: path + "/limits", Summary: "Set audit log retention limits", DefaultStatus: http.StatusOK},
		func(ctx context.Context, l *v1.AuditLimits) (v1.AuditLimits, error) {
			if err := s.service.SetAuditLimits(ctx, *l); err != nil {
				return v1.AuditLimits{}, err
			}
			return s.service.AuditLimits(ctx)
		})
}

func (s *routes) getAudit(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	q := auditlog.Selection{Log: p.Query.Get("log"), Who: p.Query.Get("who"), Action: p.Query.Get("action")}
	if _, ok := chain.LogOf(q.Log); !ok && q.Log != "" {
		p.Problemf("invalid log %q: use acts, devices or refusals", q.Log)
	}
	var err error
	if q.After, err = ParsePosition(p.Query.Get("after")); err != nil {
		p.Problemf("after: %v", err)
	}
	from, to := p.Period()
	if err := p.Err(); err != nil {
		return err
	}
	if from != math.MinInt64 {
		q.From = time.UnixMicro(from)
	}
	if to != math.MaxInt64 {
		q.To = time.UnixMicro(to)
	}
	release, err := s.AcquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	out := bufio.NewWriterSize(w, httpapi.ListBufferBytes)
	w.Header().Set("Content-Type", "application/x-ndjson") // a problem has its own
	err = s.service.AuditLines(r.Context(), q, func(line []byte) error {
		_, _ = out.Write(line) // a bufio.Writer keeps its error
		return out.WriteByte('\n')
	})
	if err != nil && httpapi.Responding(r.Context()) {
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
	if errors.Is(err, ErrAhead) {
		return httpapi.Problemf(http.StatusConflict, "%v: the cluster was restored, rolled back or recovered, or is a different cluster; read that log from the beginning", err)
	}
	if err == nil {
		_ = out.Flush() // the client is gone if this fails
	}
	return err
}
