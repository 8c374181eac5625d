package server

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
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Backups gives out everything that a cluster has, and makes a cluster of it. Bodies are streams of package transfer. A method
// that has written to its stream returns nil: the stream tells of errors.
type Backups interface {
	// Describe leaves out the settings if they have a known version.
	Describe(ctx context.Context, known uint64) (transfer.Description, error)
	ReadLog(context.Context, transfer.LogRequest) (transfer.Log, error)
	ReadSnapshot(context.Context, transfer.Source, io.Writer) error
	ReadFiles(context.Context, transfer.Source, store.Range, io.Writer) error
	ReadFirmware(ctx context.Context, sha256 string, w io.Writer) error

	// BeginRestore creates a cluster that waits for FinishRestore. All of these can be repeated.
	BeginRestore(context.Context, *transfer.Restore) (transfer.Plan, error)
	WriteFiles(context.Context, transfer.Target, io.Reader) error
	WriteSnapshot(context.Context, transfer.Target, io.Reader) error
	WriteFirmware(ctx context.Context, backup, sha256 string, size int64, file io.Reader) error
	FinishRestore(context.Context, *transfer.Finish) (transfer.Started, error)
	// ReportBackup records a complete backup. An alarm follows unless another is reported within maxAge, or that is 0.
	// A negative maxAge declares no age, and satisfies only the default expectation of a daily backup.
	ReportBackup(ctx context.Context, maxAge time.Duration) error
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
	do                        func(w http.ResponseWriter, r *http.Request, p *params) (any, error)
}

func (s *Server) backupRoutes(mux *http.ServeMux) {
	b := s.backend.Backups
	if b == nil {
		return
	}
	note := s.backupNotes()
	for _, route := range slices.Concat(readingBackups(b), reportingBackups(b), restoringBackups(b)) {
		op := huma.Operation{
			OperationID: route.id, Method: route.method, Path: "/api/v1/" + route.path, Summary: route.summary,
			Description: "Used by `sluice backup`. See internal/features/backup/FORMAT.md for the body formats.",
			Responses:   map[string]*huma.Response{"200": {Description: "JSON, a stream or an empty body"}},
		}
		for _, name := range []string{"shard", "sha256"} {
			if strings.Contains(route.path, "{"+name+"}") {
				op.Parameters = append(op.Parameters, pathParam(name, "resource identifier"))
			}
		}
		for _, name := range route.query {
			op.Parameters = append(op.Parameters, queryParam(name, "see the description", stringSchema()))
		}
		s.plain(mux, rbac.Admin, op, func(w http.ResponseWriter, r *http.Request, p *params) error {
			if r.Method == http.MethodGet {
				note(r)
			}
			w.Header().Set("Content-Type", octets)
			answer, err := route.do(w, r, p)
			if err != nil || answer == nil {
				return err
			}
			w.Header().Set("Content-Type", "application/json")
			return marshalBody(w, answer)
		})
	}
}

// backupNotes returns what records who reads the cluster for a backup.
func (s *Server) backupNotes() func(*http.Request) {
	var mu sync.Mutex
	noted := map[string]time.Time{}
	return func(r *http.Request) {
		act := s.actOf(r, "")
		act.Who, act.Action = s.who(r), "backup"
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
			s.backend.Audit.Record(act, nil)
		}
	}
}

// unsigned reads a number, 0 for none.
func (p *params) unsigned(name, text string, bits int) uint64 {
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil && text != "" {
		p.problem("%s %q is not an unsigned %d-bit integer", name, text, bits)
	}
	return n
}

func (p *params) index(name string) uint64 { return p.unsigned(name, p.query.Get(name), 64) }

func (p *params) backupShard() telemetry.ShardID {
	return telemetry.ShardID(p.unsigned("shard", p.path("shard"), 32))
}

// checked calls do if the parameters that were read for it are right.
func checked[Q any](p *params, q Q, do func(Q) (any, error)) (any, error) {
	if err := p.err(); err != nil {
		return nil, err
	}
	return do(q)
}

func readingBackups(b Backups) []backupRoute {
	source := func(p *params) transfer.Source {
		return transfer.Source{Cluster: p.query.Get("cluster"), Shard: p.backupShard()}
	}
	return []backupRoute{
		{"backup", http.MethodGet, "backup", "Get cluster metadata and settings for a backup", []string{"known"},
			func(_ http.ResponseWriter, r *http.Request, p *params) (any, error) {
				return checked(p, p.index("known"), func(known uint64) (any, error) { return b.Describe(r.Context(), known) })
			}},
		{"backup-log", http.MethodGet, "backup/shards/{shard}/log", "Read part of a shard's log", []string{"cluster", "after", "term", "until", "digest"},
			func(_ http.ResponseWriter, r *http.Request, p *params) (any, error) {
				q := transfer.LogRequest{Source: source(p), After: p.index("after"), Term: p.index("term"), Until: p.index("until"), Digest: p.query.Get("digest") == "true"}
				return checked(p, q, func(q transfer.LogRequest) (any, error) { return b.ReadLog(r.Context(), q) })
			}},
		{"backup-snapshot", http.MethodGet, "backup/shards/{shard}/snapshot", "Read a shard's state", []string{"cluster"},
			func(w http.ResponseWriter, r *http.Request, p *params) (any, error) {
				return checked(p, source(p), func(of transfer.Source) (any, error) { return nil, b.ReadSnapshot(r.Context(), of, w) })
			}},
		{"backup-files", http.MethodGet, "backup/shards/{shard}/files", "Read files of the embedded store", []string{"cluster", "from", "to"},
			func(w http.ResponseWriter, r *http.Request, p *params) (any, error) {
				want := store.Range{From: p.index("from"), To: p.index("to")}
				return checked(p, source(p), func(of transfer.Source) (any, error) { return nil, b.ReadFiles(r.Context(), of, want, w) })
			}},
		{"backup-firmware", http.MethodGet, "backup/firmware/{sha256}", "Read a firmware file", nil,
			func(w http.ResponseWriter, r *http.Request, p *params) (any, error) {
				return checked(p, p.path("sha256"), func(sum string) (any, error) { return nil, b.ReadFirmware(r.Context(), sum, w) })
			}},
	}
}

func reportingBackups(b Backups) []backupRoute {
	return []backupRoute{
		{"backup-report", http.MethodPut, "backup/latest", "Report a complete backup", []string{"max_age_seconds"},
			func(_ http.ResponseWriter, r *http.Request, p *params) (any, error) {
				if !p.query.Has("max_age_seconds") {
					return checked(p, time.Duration(-1), func(age time.Duration) (any, error) { return struct{}{}, b.ReportBackup(r.Context(), age) })
				}
				return checked(p, p.unsigned("max_age_seconds", p.query.Get("max_age_seconds"), 32), func(seconds uint64) (any, error) {
					return struct{}{}, b.ReportBackup(r.Context(), time.Duration(seconds)*time.Second)
				})
			}},
	}
}

func restoringBackups(b Backups) []backupRoute {
	shard := func(write func(Backups, context.Context, transfer.Target, io.Reader) error) func(http.ResponseWriter, *http.Request, *params) (any, error) {
		return func(_ http.ResponseWriter, r *http.Request, p *params) (any, error) {
			to := transfer.Target{Backup: p.query.Get("backup"), Shard: p.backupShard()}
			inputmem.UploadOf(r.Context()).Exempt()
			return checked(p, to, func(to transfer.Target) (any, error) { return struct{}{}, write(b, r.Context(), to, r.Body) })
		}
	}
	return []backupRoute{
		{"restore", http.MethodPost, "restore", "Prepare empty nodes for a restore", []string{"backup"}, restoreStep(b, Backups.BeginRestore)},
		{"restore-files", http.MethodPut, "restore/shards/{shard}/files", "Restore a shard's files", []string{"backup"}, shard(Backups.WriteFiles)},
		{"restore-snapshot", http.MethodPut, "restore/shards/{shard}/snapshot", "Restore a shard's state", []string{"backup"}, shard(Backups.WriteSnapshot)},
		{"restore-firmware", http.MethodPut, "restore/firmware/{sha256}", "Restore a firmware file", []string{"backup", "size"},
			func(_ http.ResponseWriter, r *http.Request, p *params) (any, error) {
				return checked(p, int64(p.unsigned("size", p.query.Get("size"), 63)), func(size int64) (any, error) {
					inputmem.UploadOf(r.Context()).Exempt()
					return struct{}{}, b.WriteFirmware(r.Context(), p.query.Get("backup"), p.path("sha256"), size, r.Body)
				})
			}},
		{"restore-finish", http.MethodPost, "restore/finish", "Restore the cluster settings and start the cluster", []string{"backup"}, restoreStep(b, Backups.FinishRestore)},
	}
}

// restoreStep is one with JSON in both directions.
func restoreStep[Q, A any](b Backups, step func(Backups, context.Context, *Q) (A, error)) func(http.ResponseWriter, *http.Request, *params) (any, error) {
	return func(w http.ResponseWriter, r *http.Request, p *params) (any, error) {
		var q Q
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, restoreBodyBytesMax)).Decode(&q); err != nil {
			return nil, invalid("invalid request body, expected the format of sluice backup restore: %v", err)
		}
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, 512)) // its end takes the deadline of reading away
		return checked(p, &q, func(q *Q) (any, error) { return step(b, r.Context(), q) })
	}
}
