package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/backup"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

type backupCmd struct {
	Create  backupCreateCmd  `cmd:"" role:"admin" help:"Copy what is new in a running cluster into a bucket or a directory, once or again and again."`
	List    backupListCmd    `cmd:"" help:"List the backups, or fail if the latest is too old."`
	Verify  backupVerifyCmd  `cmd:"" help:"Read all of a backup, apply its logs and compare its digests, without a cluster."`
	Prune   backupPruneCmd   `cmd:"" help:"Remove old backups, and what no other one needs."`
	Restore backupRestoreCmd `cmd:"" role:"admin" help:"Make empty nodes the cluster of a backup, in place of cluster init."`
}

func backupTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// backupLine is a backup in JSON.
type backupLine struct {
	ID      backup.ID `json:"id"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	Shards  uint32    `json:"shards"`
	Version string    `json:"version"`
	Bytes   int64     `json:"bytes"`
	Written int64     `json:"written,omitempty"`
	Lacks   []string  `json:"lacks,omitempty"`
}

func lineOfBackup(m *backup.Manifest) backupLine {
	return backupLine{ID: m.ID, Time: m.Time, Cluster: m.Cluster.ID, Shards: m.Cluster.Shards, Version: m.Cluster.Version, Bytes: m.Bytes(), Lacks: m.Lacks}
}

type backupListCmd struct {
	repositoryFlags
	Limit  int           `default:"20" help:"So many of the latest; 0: all."`
	MaxAge time.Duration `placeholder:"5m" help:"Fail unless the latest backup has all that was acknowledged so long ago."`
	JSON   bool          `name:"json" help:"Print JSON."`
}

func (c *backupListCmd) Run(ctx context.Context) error {
	return c.open(func(repo *backup.Repository) error {
		ids, err := repo.List(ctx)
		if err != nil {
			return err
		} else if len(ids) == 0 {
			return backup.ErrEmpty
		}
		all := len(ids)
		if c.Limit > 0 {
			ids = ids[max(0, all-c.Limit):]
		}
		lines, errs := []backupLine{}, []error(nil)
		for _, id := range ids {
			m, err := repo.Manifest(ctx, id)
			if errors.As(err, new(*backup.DamageError)) {
				errs = append(errs, err)
				continue
			} else if err != nil {
				return err
			}
			lines = append(lines, lineOfBackup(m))
		}
		return errors.Join(append(errs, c.tooOld(lines), c.print(lines, all-len(ids)))...)
	})
}

// tooOld judges by the latest backup that lacks nothing.
func (c *backupListCmd) tooOld(lines []backupLine) error {
	if c.MaxAge <= 0 {
		return nil
	}
	const remedy = "see that sluice backup create runs, and what it says"
	for _, l := range slices.Backward(lines) {
		if age := time.Since(l.Time); len(l.Lacks) == 0 && age > c.MaxAge {
			return fmt.Errorf("the latest backup is %v old: %s", age.Round(time.Second), remedy)
		} else if len(l.Lacks) == 0 {
			return nil
		}
	}
	return errors.New("none of these backups is complete: " + remedy)
}

func (c *backupListCmd) print(lines []backupLine, earlier int) error {
	if c.JSON {
		return printJSON(stdout, lines)
	}
	t := newTable(stdout, "BACKUP", "HAS ALL UP TO", ">SHARDS", ">SIZE", "VERSION", "LACKS")
	for _, l := range lines {
		t.row(string(l.ID), backupTime(l.Time), fmt.Sprint(l.Shards), size(l.Bytes), l.Version, strings.Join(l.Lacks, "; "))
	}
	err := t.flush()
	if earlier > 0 {
		fmt.Fprintf(stdout, "and %s earlier ones: --limit 0 shows all\n", count(earlier))
	}
	return err
}

type backupVerifyCmd struct {
	repositoryFlags
	whichBackup
	JSON bool `name:"json" help:"Print JSON, with the digest of each shard."`
}

func (c *backupVerifyCmd) Run(ctx context.Context) error {
	return c.open(func(repo *backup.Repository) error {
		m, err := c.find(ctx, repo)
		if err != nil {
			return err
		}
		p := startProgress(c.JSON, "verifying "+string(m.ID))
		v, err := repo.Verify(ctx, m, func(done, all int) { p.set(int64(done), int64(all), shardsDone(repo, done, all)) })
		if p.stop(); err != nil {
			return err
		}
		if c.JSON {
			err = printJSON(stdout, struct {
				backupLine
				Verified backup.Verified `json:"verified"`
			}{lineOfBackup(m), v})
		} else {
			printVerified(m, &v)
		}
		if len(v.Problems) > 0 {
			return fmt.Errorf("backup %s cannot be restored, and those that share its objects neither: make a new one with sluice backup create --full", m.ID)
		}
		return err
	})
}

func shardsDone(repo *backup.Repository, done, all int) string {
	written, read := repo.Traffic()
	return fmt.Sprintf("%d of %d shards, %s", done, all, size(max(written, read)))
}

func printVerified(m *backup.Manifest, v *backup.Verified) {
	for _, problem := range slices.Sorted(slices.Values(v.Problems)) {
		fmt.Fprintln(stdout, problem)
	}
	if len(v.Problems) > 0 {
		return
	}
	var files, compared int
	var rows, messages uint64
	for _, s := range v.Shards {
		if files, rows, messages = files+s.Files, rows+s.Rows, messages+s.Applied; s.Compared {
			compared++
		}
	}
	fmt.Fprintf(stdout, "backup %s can be restored, with all up to %s\n", m.ID, backupTime(m.Time))
	fmt.Fprintf(stdout, "  shards    %d, with %s messages; %d compared with the digest of their leader\n", len(v.Shards), count(messages), compared)
	if !m.Cluster.Database {
		fmt.Fprintf(stdout, "  files     %s, with %s rows\n", count(files), count(rows))
	}
	fmt.Fprintf(stdout, "  settings  %d; files of firmware: %d\n", v.Settings, v.Firmware)
	for _, lack := range m.Lacks {
		fmt.Fprintln(stdout, "  it lacks  "+lack)
	}
}

type backupPruneCmd struct {
	repositoryFlags
	Keep   time.Duration `required:"" placeholder:"30d" help:"Keep the backups of so long before the latest one. Of those made with --every, ever fewer."`
	DryRun bool          `help:"Only name the backups that would go."`
}

func (c *backupPruneCmd) Run(ctx context.Context) error {
	if c.Keep < 0 {
		return errors.New("--keep is negative: use 30d, or 0s for the latest backup alone")
	}
	return c.open(func(repo *backup.Repository) error {
		p, err := working(false, "pruning", func() (backup.Pruned, error) { return repo.Prune(ctx, c.Keep, c.DryRun) })
		if err != nil {
			return err
		}
		if !c.DryRun {
			fmt.Fprintf(stdout, "backups removed: %d, with %d objects; kept: %d\n", len(p.Backups), p.Objects, p.Kept)
			return nil
		}
		for _, id := range p.Backups {
			fmt.Fprintln(stdout, id)
		}
		fmt.Fprintf(stdout, "backups that would go: %d; kept: %d\n", len(p.Backups), p.Kept)
		return nil
	})
}

type backupRestoreCmd struct {
	repositoryFlags
	whichBackup
	apiFlag
	Replicas         int                `help:"Copies wanted of each shard; 0: 3."`
	Shards           uint16             `help:"Split or merge the shards to so many afterwards, as shards resize does; 0: as in the backup."`
	Nodes            []telemetry.NodeID `placeholder:"ID" help:"The first members; default: all that are alive."`
	SecretFile       string             `xor:"authority" placeholder:"FILE" help:"File with cluster.secret of the old cluster, if that had an authority or AWS access keys and these nodes have another secret."`
	WithoutAuthority bool               `xor:"authority" help:"That secret is lost: certificates that the old cluster has issued count no more."`
	DatabaseBehind   bool               `help:"Go on although the database lacks rows that the backup does not have either."`
	AllowMisplaced   bool               `help:"Go on although a shard has devices that belong to another one; their state is unreachable afterwards."`
	DryRun           bool               `help:"Only find out whether these nodes can take the backup."`
	JSON             bool               `name:"json" help:"Print JSON."`
}

func (c *backupRestoreCmd) Run(ctx context.Context) error {
	opt := backup.RestoreOptions{Replicas: c.Replicas, Nodes: c.Nodes, WithoutAuthority: c.WithoutAuthority, DatabaseBehind: c.DatabaseBehind, AllowMisplaced: c.AllowMisplaced, DryRun: c.DryRun}
	if c.SecretFile != "" {
		b, err := os.ReadFile(c.SecretFile)
		if err != nil {
			return fmt.Errorf("read the secret of the old cluster: %w", err)
		}
		opt.Secret = strings.TrimSpace(string(b))
	}
	return c.open(func(repo *backup.Repository) error {
		m, err := c.find(ctx, repo)
		if err != nil {
			return err
		}
		return c.withCluster(func(cl *client.Client) error {
			began, p := time.Now(), startProgress(c.JSON, "restoring "+string(m.ID))
			defer p.stop()
			if c.Before != "" && !c.JSON && !c.DryRun { // which may mean another backup the next time
				p.printf("if this is interrupted, go on with --backup %s\n", m.ID)
			}
			opt.Progress = func(step string, done, all int) {
				if p.step(step); all > 0 {
					_, read := repo.Traffic()
					p.set(int64(done), int64(all), fmt.Sprintf("%d of %d, %s", done, all, size(read)))
				}
			}
			done, err := repo.Restore(ctx, m, cl, opt)
			if errors.As(err, new(*backup.DamageError)) {
				return fmt.Errorf("%w: sluice backup verify finds an earlier backup that is whole, and --backup restores it into the same nodes", err)
			} else if errors.As(err, new(*machine.MisplacedError)) {
				return fmt.Errorf("%w: choose another backup with --backup, or go on without their state with --allow-misplaced", err)
			} else if err != nil {
				return err
			}
			if c.Shards != 0 && !c.DryRun {
				p.step("changing the number of shards")
				if err := resizeWhenSettled(ctx, cl, int(c.Shards)); err != nil {
					return fmt.Errorf("the cluster is restored, but not with %d shards; sluice shards resize goes on: %w", c.Shards, err)
				}
			}
			p.stop()
			return c.print(m, &done, time.Since(began))
		})
	})
}

func (c *backupRestoreCmd) print(m *backup.Manifest, done *backup.Restored, took time.Duration) error {
	switch {
	case c.JSON:
		return printJSON(stdout, struct {
			Backup backupLine `json:"backup"`
			*backup.Restored
		}{lineOfBackup(m), done})
	case done.Before:
		fmt.Fprintf(stdout, "cluster %s has been restored from backup %s already\n", done.Cluster, m.ID)
	case c.DryRun:
		fmt.Fprintf(stdout, "backup %s (%s, all up to %s) can be restored into these %d nodes; nothing has been changed\n", m.ID, size(m.Bytes()), backupTime(m.Time), done.Nodes)
	default:
		fmt.Fprintf(stdout, "cluster %s is ready: %d shards on %d nodes, restored in %v\n", done.Cluster, cmp.Or(uint32(c.Shards), m.Cluster.Shards), done.Nodes, took.Round(100*time.Millisecond))
		fmt.Fprintf(stdout, "  it has all that cluster %s had acknowledged by %s (backup %s)\n", m.Cluster.ID, backupTime(m.Time), m.ID)
	}
	for _, note := range done.Notes {
		fmt.Fprintln(stdout, "  note: "+note)
	}
	return nil
}

// withCluster is with for a command that also talks to a bucket, whose errors are not about the API.
func (a apiFlag) withCluster(do func(*client.Client) error) (err error) {
	explained := a.with(func(cl *client.Client) error {
		if err = do(cl); errors.As(err, new(*backup.StoreError)) {
			return nil
		}
		return err
	})
	return cmp.Or(explained, err)
}
