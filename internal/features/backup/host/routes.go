package host

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of backups and restores to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.backupRoutes()
}

const (
	// restoreBodyBytesMax has room for all settings that a cluster may have, in JSON.
	restoreBodyBytesMax = 256 << 20
	// backupNoteEvery is how often the audit log says that somebody reads backups: they may do it every second.
	backupNoteEvery = time.Hour
	// backupReadersMax bounds what is remembered for that.
	backupReadersMax = 1024
)

// backupRoute is one of them. do returns the body of the answer, nil if it has written one or has none.
type backupRoute struct {
	id, method, path, summary string
	query                     []string
	do                        func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error)
}

func (s *routes) backupRoutes() {
	b := s.service
	note := s.backupNotes()
	for _, route := range slices.Concat(readingBackups(b), reportingBackups(b), restoringBackups(b)) {
		op := huma.Operation{
			OperationID: route.id, Method: route.method, Path: "/api/v1/" + route.path, Summary: route.summary,
			Description: "Used by `sluice backup`. See internal/features/backup/FORMAT.md for the body formats.",
			Responses:   map[string]*huma.Response{"200": {Description: "JSON, a stream or an empty body"}},
		}
		for _, name := range []string{"shard", "sha256"} {
			if strings.Contains(route.path, "{"+name+"}") {
				op.Parameters = append(op.Parameters, httpapi.PathParam(name, "resource identifier"))
			}
		}
		for _, name := range route.query {
			op.Parameters = append(op.Parameters, httpapi.QueryParam(name, "see the description", httpapi.StringSchema()))
		}
		s.RegisterPlain(rbac.Admin, op, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
			if r.Method == http.MethodGet {
				note(r)
			}
			w.Header().Set("Content-Type", httpapi.BinaryContent)
			answer, err := route.do(w, r, p)
			if err != nil || answer == nil {
				return err
			}
			w.Header().Set("Content-Type", "application/json")
			return httpapi.MarshalBody(w, answer)
		})
	}
}

// backupNotes returns what records who reads the cluster for a backup.
func (s *routes) backupNotes() func(*http.Request) {
	var mu sync.Mutex
	noted := map[string]time.Time{}
	return func(r *http.Request) {
		act := s.ActOf(r, "")
		act.Who, act.Action = s.Who(r), "backup"
		key := act.Who.Name + " " + act.From
		mu.Lock()
		due := time.Since(noted[key]) >= backupNoteEvery
		if due && len(noted) >= backupReadersMax {
			clear(noted)
		}
		if due {
			noted[key] = time.Now()
		}
		mu.Unlock()
		if due {
			s.RecordAct(act)
		}
	}
}

// parseUnsigned reads a number, 0 for none.
func parseUnsigned(p *httpapi.Params, name, text string, bits int) uint64 {
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil && text != "" {
		p.Problemf("%s %q is not an unsigned %d-bit integer", name, text, bits)
	}
	return n
}

func parseIndex(p *httpapi.Params, name string) uint64 {
	return parseUnsigned(p, name, p.Query.Get(name), 64)
}

func parseBackupShard(p *httpapi.Params) telemetry.ShardID {
	return telemetry.ShardID(parseUnsigned(p, "shard", p.Path("shard"), 32))
}

// checked calls do if the parameters that were read for it are right.
func checked[Q any](p *httpapi.Params, q Q, do func(Q) (any, error)) (any, error) {
	if err := p.Err(); err != nil {
		return nil, err
	}
	return do(q)
}

func readingBackups(b *Service) []backupRoute {
	source := func(p *httpapi.Params) transfer.Source {
		return transfer.Source{Cluster: p.Query.Get("cluster"), Shard: parseBackupShard(p)}
	}
	return []backupRoute{
		{"backup", http.MethodGet, "backup", "Get cluster metadata and settings for a backup", []string{"known"},
			func(_ http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				return checked(p, parseIndex(p, "known"), func(known uint64) (any, error) { return b.Describe(r.Context(), known) })
			}},
		{"backup-log", http.MethodGet, "backup/shards/{shard}/log", "Read part of a shard's log", []string{"cluster", "after", "term", "until", "digest"},
			func(_ http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				q := transfer.LogRequest{Source: source(p), After: parseIndex(p, "after"), Term: parseIndex(p, "term"), Until: parseIndex(p, "until"), Digest: p.Query.Get("digest") == "true"}
				return checked(p, q, func(q transfer.LogRequest) (any, error) { return b.ReadLog(r.Context(), q) })
			}},
		{"backup-snapshot", http.MethodGet, "backup/shards/{shard}/snapshot", "Read a shard's state", []string{"cluster"},
			func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				return checked(p, source(p), func(of transfer.Source) (any, error) { return nil, b.ReadSnapshot(r.Context(), of, w) })
			}},
		{"backup-files", http.MethodGet, "backup/shards/{shard}/files", "Read files of the embedded store", []string{"cluster", "from", "to"},
			func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				want := store.Range{From: parseIndex(p, "from"), To: parseIndex(p, "to")}
				return checked(p, source(p), func(of transfer.Source) (any, error) { return nil, b.ReadFiles(r.Context(), of, want, w) })
			}},
		{"backup-firmware", http.MethodGet, "backup/firmware/{sha256}", "Read a firmware file", nil,
			func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				return checked(p, p.Path("sha256"), func(sum string) (any, error) { return nil, b.ReadFirmware(r.Context(), sum, w) })
			}},
	}
}

func reportingBackups(b *Service) []backupRoute {
	return []backupRoute{
		{"backup-report", http.MethodPut, "backup/latest", "Report a complete backup", []string{"max_age_seconds"},
			func(_ http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				if !p.Query.Has("max_age_seconds") {
					return checked(p, time.Duration(-1), func(age time.Duration) (any, error) { return struct{}{}, b.ReportBackup(r.Context(), age) })
				}
				return checked(p, parseUnsigned(p, "max_age_seconds", p.Query.Get("max_age_seconds"), 32), func(seconds uint64) (any, error) {
					return struct{}{}, b.ReportBackup(r.Context(), time.Duration(seconds)*time.Second)
				})
			}},
	}
}

func restoringBackups(b *Service) []backupRoute {
	shard := func(write func(*Service, context.Context, transfer.Target, io.Reader) error) func(http.ResponseWriter, *http.Request, *httpapi.Params) (any, error) {
		return func(_ http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
			to := transfer.Target{Backup: p.Query.Get("backup"), Shard: parseBackupShard(p)}
			inputmem.UploadOf(r.Context()).Exempt()
			return checked(p, to, func(to transfer.Target) (any, error) { return struct{}{}, write(b, r.Context(), to, r.Body) })
		}
	}
	return []backupRoute{
		{"restore", http.MethodPost, "restore", "Prepare empty nodes for a restore", []string{"backup"}, restoreStep(b, (*Service).BeginRestore)},
		{"restore-files", http.MethodPut, "restore/shards/{shard}/files", "Restore a shard's files", []string{"backup"}, shard((*Service).WriteFiles)},
		{"restore-snapshot", http.MethodPut, "restore/shards/{shard}/snapshot", "Restore a shard's state", []string{"backup"}, shard((*Service).WriteSnapshot)},
		{"restore-firmware", http.MethodPut, "restore/firmware/{sha256}", "Restore a firmware file", []string{"backup", "size"},
			func(_ http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
				return checked(p, int64(parseUnsigned(p, "size", p.Query.Get("size"), 63)), func(size int64) (any, error) {
					inputmem.UploadOf(r.Context()).Exempt()
					return struct{}{}, b.WriteFirmware(r.Context(), p.Query.Get("backup"), p.Path("sha256"), size, r.Body)
				})
			}},
		{"restore-finish", http.MethodPost, "restore/finish", "Restore the cluster settings and start the cluster", []string{"backup"}, restoreStep(b, (*Service).FinishRestore)},
	}
}

// restoreStep is one with JSON in both directions.
func restoreStep[Q, A any](b *Service, step func(*Service, context.Context, *Q) (A, error)) func(http.ResponseWriter, *http.Request, *httpapi.Params) (any, error) {
	return func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (any, error) {
		var q Q
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, restoreBodyBytesMax)).Decode(&q); err != nil {
			return nil, httpapi.Invalidf("invalid request body, expected the format of sluice backup restore: %v", err)
		}
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, 512)) // its end takes the deadline of reading away
		return checked(p, &q, func(q *Q) (any, error) { return step(b, r.Context(), q) })
	}
}
