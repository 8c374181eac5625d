package main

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
	"github.com/sluice-iot/sluice/backup"
	"github.com/sluice-iot/sluice/internal/obs"
)

type backupCreateCmd struct {
	repositoryFlags
	apiFlag
	Every   time.Duration `placeholder:"5s" help:"Go on until it is stopped, and begin a backup so often."`
	Keep    time.Duration `placeholder:"30d" help:"Prune afterwards, or with --every once an hour: keep the backups of so long."`
	Full    bool          `help:"Share nothing with earlier backups: after damage."`
	Metrics string        `placeholder:"HOST:PORT" help:"With --every: serve /metrics there, with the time of the latest backup."`
	JSON    bool          `name:"json" help:"Print a line of JSON for each backup."`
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
		return fmt.Errorf("--every is %v: use %v or more", c.Every, backupEveryMin)
	case c.Keep < 0:
		return errors.New("--keep is negative: use 30d, for example")
	case c.Metrics != "" && c.Every == 0:
		return errors.New("--metrics is for a command that goes on: add --every")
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
	err = c.withCluster(func(cl *client.Client) (err error) {
		made, err = w.Backup(ctx, cl)
		return err
	})
	if err != nil {
		return made, line, err
	}
	after, _ := repo.Traffic()
	line = lineOfBackup(made.Manifest)
	if line.Written = after - before; c.JSON {
		err = json.NewEncoder(stdout).Encode(line)
	}
	return made, line, err
}

// backupNotes say what a restore needs beside the first backup.
func backupNotes(made *backup.Made) (notes []string) {
	if made.Sealed {
		notes = append(notes, "AWS access keys and the keys of the cluster's authority open only with cluster.secret: keep that where the key of the backups is")
	}
	if made.Cluster.Database {
		notes = append(notes, "rows that the database has are not in these backups: replicate it, or archive its WAL")
	}
	return notes
}

// divergedNote reports the shards that did not continue the backup before.
func divergedNote(made *backup.Made) string {
	return fmt.Sprintf("%d of %d shards were rolled back or recovered since the backup before, and begin with a new snapshot; earlier backups may have data that this one lacks",
		len(made.Diverged), len(made.Shards))
}

// rotateAPI moves the first address to the end. A node may accept connections and still be cut off from its cluster.
func (c *backupCreateCmd) rotateAPI() {
	if first, rest, ok := strings.Cut(c.API, ","); ok {
		c.API = rest + "," + first
	}
}

func (c *backupCreateCmd) once(ctx context.Context, repo *backup.Repository) error {
	p := startProgress(c.JSON, "backing up")
	defer p.stop()
	made, line, err := c.one(ctx, repo, backup.NewWriter(repo, backup.Options{Full: c.Full, Progress: func(done, all int) {
		p.set(int64(done), int64(all), shardsDone(repo, done, all))
	}}))
	if err != nil {
		return err
	}
	if !c.JSON {
		p.printf("backup %s has all up to %s: %s, of which %s were written and read back\n", line.ID, backupTime(line.Time), size(max(line.Bytes, line.Written)), size(line.Written))
		for _, note := range backupNotes(&made) {
			p.printf("  note: %s\n", note)
		}
		if len(made.Diverged) > 0 {
			p.printf("  note: %s\n", divergedNote(&made))
		}
	}
	if len(line.Lacks) > 0 {
		return fmt.Errorf("backup %s lacks %s", line.ID, strings.Join(line.Lacks, "; "))
	}
	if c.Keep > 0 {
		p.step("pruning")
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
		latest:   with.NewGauge(prometheus.GaugeOpts{Name: "sluice_backup_complete_timestamp_seconds", Help: "The latest backup has all that was acknowledged by then; 0 before the first."}),
		written:  with.NewCounter(prometheus.CounterOpts{Name: "sluice_backup_written_bytes_total", Help: "Bytes that backups have added to the repository."}),
		failures: with.NewCounter(prometheus.CounterOpts{Name: "sluice_backup_failures_total", Help: "Backups that have failed or lack something, and prunings that have failed."}),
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
				err = errors.New("it lacks " + strings.Join(line.Lacks, "; "))
			} else {
				m.latest.Set(float64(line.Time.UnixMilli()) / 1e3)
			}
		}
		tell := failing != (err != nil) || time.Since(told) >= backupTellEvery
		if failing = err != nil; failing {
			m.failures.Inc()
			pause = min(pause, backupRetryMax)
			c.rotateAPI()
		}
		if tell && failing {
			logger.Error("backup is not complete, trying again", "err", withAdvice(err))
		} else if tell {
			logger.Info("backup written", "backup", line.ID, "backups", backups, "bytes", line.Written, "dur", time.Since(began).Round(time.Millisecond))
		}
		if tell {
			told = time.Now()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Until(began.Add(pause))):
		}
	}
}

func (c *backupCreateCmd) prune(ctx context.Context, logger *slog.Logger, repo *backup.Repository, m backupMetrics) {
	if c.Keep == 0 {
		logger.Warn("no backup is ever removed: add --keep, or run sluice backup prune")
		return
	}
	for {
		if p, err := repo.Prune(ctx, c.Keep, false); err != nil && ctx.Err() == nil {
			m.failures.Inc()
			logger.Error("old backups are not removed", "err", withAdvice(err))
		} else if err == nil && len(p.Backups) > 0 {
			logger.Info("old backups removed", "backups", len(p.Backups), "objects", p.Objects)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pruneEvery):
		}
	}
}
