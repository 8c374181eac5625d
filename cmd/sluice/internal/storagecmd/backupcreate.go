package storagecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

type backupCreateCmd struct {
	repositoryFlags
	connect.APIFlags
	Every   time.Duration `placeholder:"5s" help:"Keep running and start a backup at this interval."`
	Keep    time.Duration `placeholder:"30d" help:"Retention period. Older backups are pruned after the backup, or hourly with --every."`
	Full    bool          `help:"Create a full backup that shares no objects with earlier ones; use after corruption."`
	Metrics string        `placeholder:"HOST:PORT" help:"With --every: serve /metrics on this address, including the time of the latest backup."`
	JSON    bool          `name:"json" help:"Print a line of JSON for each backup."`
	MaxAge  string        `placeholder:"26h" help:"Raise an alarm unless another backup follows within this time; 0s ends that. Default with --every: 3 intervals, at least 1h."`

	reported time.Time
}

const (
	backupEveryMin = 100 * time.Millisecond
	pruneEvery     = time.Hour
	// backupTellEvery is how often a series says that it goes on, or repeats that it does not.
	backupTellEvery = time.Minute
	// backupRetryMax is the longest pause after a backup has failed.
	backupRetryMax = 10 * time.Second
)

func (c *backupCreateCmd) Run(ctx context.Context) error {
	switch {
	case c.Every != 0 && c.Every < backupEveryMin:
		return fmt.Errorf("invalid --every %v: must be at least %v", c.Every, backupEveryMin)
	case c.Keep < 0:
		return errors.New("--keep must not be negative: use 30d, for example")
	case c.Metrics != "" && c.Every == 0:
		return errors.New("--metrics requires --every")
	}
	if _, _, err := c.maxAge(); err != nil {
		return err
	}
	return c.open(func(repo *backup.Repository) error {
		if c.Every > 0 {
			return c.series(ctx, repo)
		}
		return c.once(ctx, repo)
	})
}

// one makes a backup through a node that answers now, with the token of now.
func (c *backupCreateCmd) one(ctx context.Context, repo *backup.Repository, w *backup.Writer) (made backup.Made, line backupLine, err error) {
	before, _ := repo.Traffic()
	err = withCluster(c.APIFlags, func(cl *client.Client) (err error) {
		made, err = w.Backup(ctx, cl)
		return err
	})
	if err != nil {
		return made, line, err
	}
	after, _ := repo.Traffic()
	line = lineOfBackup(made.Manifest)
	if line.Written = after - before; c.JSON {
		err = json.NewEncoder(output.Stdout).Encode(line)
	}
	return made, line, err
}

// backupNotes say what a restore needs beside the first backup.
func backupNotes(made *backup.Made) (notes []string) {
	if made.Sealed {
		notes = append(notes, "AWS access keys, the secrets of receivers and the cluster's CA keys can only be decrypted with cluster.secret: store it with the backup key")
	}
	if made.Cluster.Database {
		notes = append(notes, "rows stored in the database are not in these backups: replicate the database, or archive its WAL")
	}
	return notes
}

// divergedNote reports the shards that did not continue the backup before.
func divergedNote(made *backup.Made) string {
	return fmt.Sprintf("%d of %d shards were rolled back or recovered since the previous backup and start from a new snapshot; earlier backups may contain data that this one lacks",
		len(made.Diverged), len(made.Shards))
}

// rotateAPI moves the first address to the end. A node may accept connections and still be cut off from its cluster.
func (c *backupCreateCmd) rotateAPI() {
	if first, rest, ok := strings.Cut(c.API, ","); ok {
		c.API = rest + "," + first
	}
}

func (c *backupCreateCmd) once(ctx context.Context, repo *backup.Repository) error {
	p := progress.Start(c.JSON, "backing up")
	defer p.Stop()
	made, line, err := c.one(ctx, repo, backup.NewWriter(repo, backup.Options{Full: c.Full, Progress: func(done, all int) {
		p.Set(int64(done), int64(all), shardsDone(repo, done, all))
	}}))
	if err != nil {
		return err
	}
	if !c.JSON {
		p.Printf("backup %s contains all data up to %s: %s, of which %s were written and read back\n", line.ID, backupTime(line.Time), output.Size(max(line.Bytes, line.Written)), output.Size(line.Written))
		for _, note := range backupNotes(&made) {
			p.Printf("  note: %s\n", note)
		}
		if len(made.Diverged) > 0 {
			p.Printf("  note: %s\n", divergedNote(&made))
		}
	}
	if len(line.Lacks) > 0 {
		return fmt.Errorf("backup %s is missing %s", line.ID, strings.Join(line.Lacks, "; "))
	}
	if err := c.report(ctx); err != nil {
		return err
	}
	if err := c.reportSingle(ctx, made.Manifest); err != nil {
		fmt.Fprintf(output.Stderr, "note: the backup is complete, but the cluster may still raise backup_overdue: %v\n", err)
	}
	if c.Keep > 0 {
		p.Step("pruning")
		_, err = repo.Prune(ctx, c.Keep, false)
	}
	return err
}

type backupMetrics struct {
	latest            prometheus.Gauge
	written, failures prometheus.Counter
}

func (c *backupCreateCmd) serveMetrics() (m backupMetrics, stop func(), err error) {
	reg := prometheus.NewRegistry()
	with := promauto.With(reg)
	m = backupMetrics{
		latest:   with.NewGauge(prometheus.GaugeOpts{Name: "sluice_backup_complete_timestamp_seconds", Help: "Time up to which the latest backup contains all acknowledged data; 0 before the first backup."}),
		written:  with.NewCounter(prometheus.CounterOpts{Name: "sluice_backup_written_bytes_total", Help: "Bytes added to the repository by backups."}),
		failures: with.NewCounter(prometheus.CounterOpts{Name: "sluice_backup_failures_total", Help: "Failed or incomplete backups, and failed prune runs."}),
	}
	if c.Metrics == "" {
		return m, func() {}, nil
	}
	l, err := net.Listen("tcp", c.Metrics)
	if err != nil {
		return m, nil, fmt.Errorf("--metrics: %w", err)
	}
	srv := &http.Server{Handler: promhttp.HandlerFor(reg, promhttp.HandlerOpts{}), ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve(l) }) // it ends with Close
	return m, func() { _ = srv.Close(); serving.Wait() }, nil
}

// series makes backups until ctx ends. It gives up only where waiting cannot help.
func (c *backupCreateCmd) series(ctx context.Context, repo *backup.Repository) error {
	m, stop, err := c.serveMetrics()
	if err != nil {
		return err
	}
	defer stop()
	log := obs.NewLog(os.Stderr, obs.Text, slog.LevelInfo)
	defer log.Close()
	logger := slog.New(log)
	var pruning sync.WaitGroup
	defer pruning.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := backup.NewWriter(repo, backup.Options{Series: true, Full: c.Full})
	var told time.Time
	for backups, failing := 0, false; ; {
		began, pause := time.Now(), c.Every
		made, line, err := c.one(ctx, repo, w)
		if ctx.Err() != nil {
			return nil
		} else if errors.Is(err, backup.ErrKey) || errors.Is(err, backup.ErrForeign) {
			return err
		}
		if err == nil {
			m.written.Add(float64(line.Written))
			if backups++; backups == 1 {
				for _, note := range backupNotes(&made) {
					logger.Info(note)
				}
				pruning.Go(func() { c.prune(ctx, logger, repo, m) })
			}
			if len(made.Diverged) > 0 {
				logger.Warn(divergedNote(&made), "backup", line.ID)
			}
			if len(line.Lacks) > 0 {
				err = errors.New("missing " + strings.Join(line.Lacks, "; "))
			} else {
				m.latest.Set(float64(line.Time.UnixMilli()) / 1e3)
				if err := c.report(ctx); err != nil {
					logger.Warn("the cluster may not notice if backups stop", "err", err)
				}
			}
		}
		tell := failing != (err != nil) || time.Since(told) >= backupTellEvery
		if failing = err != nil; failing {
			m.failures.Inc()
			pause = min(pause, backupRetryMax)
			c.rotateAPI()
		}
		if tell && failing {
			logger.Error("backup incomplete, retrying", "err", withAdvice(err))
		} else if tell {
			logger.Info("backup written", "backup", line.ID, "backups", backups, "bytes", line.Written, "dur", time.Since(began).Round(time.Millisecond))
		}
		if tell {
			told = time.Now()
		}
		if !retry.Wait(ctx, time.Until(began.Add(pause))) {
			return nil
		}
	}
}

func (c *backupCreateCmd) prune(ctx context.Context, logger *slog.Logger, repo *backup.Repository, m backupMetrics) {
	if c.Keep == 0 {
		logger.Warn("backups are never pruned: add --keep, or run sluice backup prune")
		return
	}
	for {
		if p, err := repo.Prune(ctx, c.Keep, false); err != nil && ctx.Err() == nil {
			m.failures.Inc()
			logger.Error("pruning old backups failed", "err", withAdvice(err))
		} else if err == nil && len(p.Backups) > 0 {
			logger.Info("old backups removed", "backups", len(p.Backups), "objects", p.Objects)
		}
		if !retry.Wait(ctx, pruneEvery) {
			return
		}
	}
}
