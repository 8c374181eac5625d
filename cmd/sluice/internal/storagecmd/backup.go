package storagecmd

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
	"github.com/sluice-iot/sluice/cmd/sluice/internal/clustercmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// BackupCmd is the command "sluice backup".
type BackupCmd struct {
	Create  backupCreateCmd  `cmd:"" role:"admin" help:"Back up a running cluster incrementally to a bucket or directory, once or periodically."`
	List    backupListCmd    `cmd:"" help:"List the backups, or fail if the latest is too old."`
	Verify  backupVerifyCmd  `cmd:"" help:"Verify a backup offline: read all objects, replay the logs and compare digests."`
	Prune   backupPruneCmd   `cmd:"" help:"Remove old backups and unreferenced objects."`
	Restore backupRestoreCmd `cmd:"" role:"admin" help:"Restore a backup onto empty nodes; use instead of cluster init."`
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
	Limit  int           `default:"20" help:"Number of recent backups to list; 0 for all, the default in a pipe or file."`
	MaxAge time.Duration `placeholder:"5m" help:"Fail unless the latest backup contains all data acknowledged up to this long ago."`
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
	const remedy = "check that sluice backup create is running, and read its output"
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
		return output.JSON(output.Stdout, lines)
	}
	t := output.NewTable(output.Stdout, "BACKUP", "HAS ALL UP TO", ">SHARDS", ">SIZE", "VERSION", "LACKS")
	for _, l := range lines {
		t.Row(string(l.ID), backupTime(l.Time), fmt.Sprint(l.Shards), output.Size(l.Bytes), l.Version, strings.Join(l.Lacks, "; "))
	}
	err := t.Flush()
	if earlier > 0 {
		fmt.Fprintf(output.Stdout, "and %s earlier ones: --limit 0 shows all\n", output.Count(earlier))
	}
	return err
}

type backupVerifyCmd struct {
	repositoryFlags
	whichBackup
	JSON bool `name:"json" help:"Print JSON, including the digest of each shard."`
}

func (c *backupVerifyCmd) Run(ctx context.Context) error {
	return c.open(func(repo *backup.Repository) error {
		m, err := c.find(ctx, repo)
		if err != nil {
			return err
		}
		tiered, closeTier, err := c.tier()
		if err != nil {
			return err
		}
		defer closeTier()
		p := progress.Start(c.JSON, "verifying "+string(m.ID))
		v, err := repo.VerifyWithTier(ctx, m, tiered, func(done, all int) { p.Set(int64(done), int64(all), shardsDone(repo, done, all)) })
		if p.Stop(); err != nil {
			return err
		}
		if c.JSON {
			err = output.JSON(output.Stdout, struct {
				backupLine
				Verified backup.Verified `json:"verified"`
			}{lineOfBackup(m), v})
		} else {
			printVerified(m, &v)
		}
		if tieredTotal(&v).Lost > 0 {
			return fmt.Errorf("backup %s refers to tiered objects that cannot be read: restore them in the bucket", m.ID)
		}
		if len(v.Problems) > 0 {
			return fmt.Errorf("backup %s cannot be restored, nor can backups that share its objects: create a new one with sluice backup create --full", m.ID)
		}
		return err
	})
}

func shardsDone(repo *backup.Repository, done, all int) string {
	written, read := repo.Traffic()
	return fmt.Sprintf("%d of %d shards, %s", done, all, output.Size(max(written, read)))
}

func tieredTotal(v *backup.Verified) (total backup.TieredObjects) {
	for _, s := range v.Shards {
		total.Objects += s.Tiered.Objects
		total.Rewritten += s.Tiered.Rewritten
		total.Expired += s.Tiered.Expired
		total.Lost += s.Tiered.Lost
	}
	return total
}

func printVerified(m *backup.Manifest, v *backup.Verified) {
	for _, problem := range slices.Sorted(slices.Values(v.Problems)) {
		fmt.Fprintln(output.Stdout, problem)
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
	fmt.Fprintf(output.Stdout, "backup %s can be restored and contains all data up to %s\n", m.ID, backupTime(m.Time))
	fmt.Fprintf(output.Stdout, "  shards    %d, with %s messages; %d checked against their leader's digest\n", len(v.Shards), output.Count(messages), compared)
	if !m.Cluster.Database {
		fmt.Fprintf(output.Stdout, "  files     %s, with %s rows\n", output.Count(files), output.Count(rows))
	}
	if t := tieredTotal(v); t.Objects > 0 {
		fmt.Fprintf(output.Stdout, "  tier      %d objects in the bucket; since the backup, %d have expired and %d were rewritten, and their removed rows cannot be restored\n",
			t.Objects, t.Expired, t.Rewritten)
	}
	fmt.Fprintf(output.Stdout, "  settings  %d; firmware files: %d\n", v.Settings, v.Firmware)
	for _, lack := range m.Lacks {
		fmt.Fprintln(output.Stdout, "  missing   "+lack)
	}
}

type backupPruneCmd struct {
	repositoryFlags
	Keep   time.Duration `required:"" placeholder:"30d" help:"Retention period, counted back from the latest backup. Backups created with --every are thinned out as they age."`
	DryRun bool          `help:"Only list the backups that would be removed."`
}

func (c *backupPruneCmd) Run(ctx context.Context) error {
	if c.Keep < 0 {
		return errors.New("--keep must not be negative: use 30d, for example, or 0s to keep only the latest backup")
	}
	return c.open(func(repo *backup.Repository) error {
		p, err := progress.Working(false, "pruning", func() (backup.Pruned, error) { return repo.Prune(ctx, c.Keep, c.DryRun) })
		if err != nil {
			return err
		}
		if !c.DryRun {
			fmt.Fprintf(output.Stdout, "backups removed: %d, with %d objects; kept: %d\n", len(p.Backups), p.Objects, p.Kept)
			return nil
		}
		for _, id := range p.Backups {
			fmt.Fprintln(output.Stdout, id)
		}
		fmt.Fprintf(output.Stdout, "backups that would be removed: %d; kept: %d\n", len(p.Backups), p.Kept)
		return nil
	})
}

type backupRestoreCmd struct {
	repositoryFlags
	whichBackup
	connect.APIFlags
	Replicas         int                `help:"Replication factor; 0 means 3."`
	Shards           uint16             `help:"Resize to this many shards after the restore, as shards resize does; 0 keeps the backup's shard count."`
	Nodes            []telemetry.NodeID `placeholder:"ID" help:"Initial members; default: all live nodes."`
	SecretFile       string             `xor:"authority" placeholder:"FILE" help:"File with the old cluster.secret. Required if the secret changed and the old cluster had a CA, pre-shared keys or other secrets."`
	WithoutAuthority bool               `xor:"authority" help:"Restore without the old secret. Certificates issued by the old cluster, pre-shared keys and other stored secrets become unusable."`
	DatabaseBehind   bool               `help:"Continue even if some rows are missing from both the database and the backup."`
	AllowMisplaced   bool               `help:"Continue even if a shard holds devices that belong to another shard; their state becomes inaccessible."`
	Isolated         bool               `help:"Restore a copy for a rehearsal, which acts on no device, receiver, connector or storage of the original."`
	KeepCommands     bool               `help:"Continue the commands, jobs, actions and messages of the backup. Safe only if the old cluster served no device after it."`
	NoRepeat         bool               `help:"Only list the revocations and deletions that a later backup records, instead of repeating them. Use it to undo a deletion."`
	DryRun           bool               `help:"Only check whether the backup can be restored onto these nodes."`
	JSON             bool               `name:"json" help:"Print JSON."`
}

func (c *backupRestoreCmd) Run(ctx context.Context) error {
	opt := backup.RestoreOptions{Replicas: c.Replicas, Nodes: c.Nodes, WithoutAuthority: c.WithoutAuthority, DatabaseBehind: c.DatabaseBehind, AllowMisplaced: c.AllowMisplaced, DryRun: c.DryRun}
	opt.KeepCommands = c.KeepCommands
	opt.Isolated = c.Isolated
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
		return withCluster(c.APIFlags, func(cl *client.Client) error {
			began, p := time.Now(), progress.Start(c.JSON, "restoring "+string(m.ID))
			defer p.Stop()
			if c.Before != "" && !c.JSON && !c.DryRun { // which may mean another backup the next time
				p.Printf("if interrupted, resume with --backup %s\n", m.ID)
			}
			opt.Progress = func(step string, done, all int) {
				if p.Step(step); all > 0 {
					_, read := repo.Traffic()
					p.Set(int64(done), int64(all), fmt.Sprintf("%d of %d, %s", done, all, output.Size(read)))
				}
			}
			if !c.NoRepeat {
				opt.Withdrawer = cl
			}
			done, err := repo.Restore(ctx, m, cl, opt)
			if errors.As(err, new(*backup.DamageError)) {
				return fmt.Errorf("%w: find an earlier intact backup with sluice backup verify, and restore it onto the same nodes with --backup", err)
			} else if errors.As(err, new(*machine.MisplacedError)) {
				return fmt.Errorf("%w: choose another backup with --backup, or use --allow-misplaced to continue without their state", err)
			} else if err != nil {
				return err
			}
			if c.Shards != 0 && !c.DryRun {
				p.Step("changing the number of shards")
				if err := clustercmd.ResizeWhenSettled(ctx, cl, int(c.Shards)); err != nil {
					return fmt.Errorf("the cluster was restored but not resized to %d shards; retry with sluice shards resize: %w", c.Shards, err)
				}
			}
			p.Stop()
			return c.print(m, &done, time.Since(began))
		})
	})
}

func (c *backupRestoreCmd) print(m *backup.Manifest, done *backup.Restored, took time.Duration) error {
	switch {
	case c.JSON:
		return output.JSON(output.Stdout, struct {
			Backup backupLine `json:"backup"`
			*backup.Restored
		}{lineOfBackup(m), done})
	case done.Before:
		fmt.Fprintf(output.Stdout, "cluster %s has already been restored from backup %s\n", done.Cluster, m.ID)
	case c.DryRun:
		fmt.Fprintf(output.Stdout, "backup %s (%s, data up to %s) can be restored onto these %d nodes; nothing has been changed\n", m.ID, output.Size(m.Bytes()), backupTime(m.Time), done.Nodes)
	default:
		fmt.Fprintf(output.Stdout, "cluster %s is ready: %d shards on %d nodes, restored in %v\n", done.Cluster, cmp.Or(uint32(c.Shards), m.Cluster.Shards), done.Nodes, took.Round(100*time.Millisecond))
		fmt.Fprintf(output.Stdout, "  it contains all data that cluster %s had acknowledged by %s (backup %s)\n", m.Cluster.ID, backupTime(m.Time), m.ID)
	}
	for _, note := range slices.Concat(done.Notes, done.Undone) {
		fmt.Fprintln(output.Stdout, "  note: "+note)
	}
	return nil
}

// withCluster is with for a command that also talks to a bucket, whose errors are not about the API.
func withCluster(a connect.APIFlags, do func(*client.Client) error) (err error) {
	explained := a.With(func(cl *client.Client) error {
		if err = do(cl); errors.As(err, new(*backup.StoreError)) {
			return nil
		}
		return err
	})
	return cmp.Or(explained, err)
}
