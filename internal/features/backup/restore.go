package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Target are the nodes that a backup is restored into. It is implemented by *client.Client; package host has the contracts.
type Target interface {
	BeginRestore(context.Context, *transfer.Restore) (transfer.Plan, error)
	RestoreFiles(ctx context.Context, to transfer.Target, stream io.Reader) error
	RestoreSnapshot(ctx context.Context, to transfer.Target, stream io.Reader) error
	RestoreFirmware(ctx context.Context, backup, sha256 string, size int64, file io.Reader) error
	FinishRestore(context.Context, *transfer.Finish) (transfer.Started, error)
}

// RestoreOptions say how.
type RestoreOptions struct {
	Replicas int                // of each shard; 0 is 3
	Nodes    []telemetry.NodeID // empty: all that are alive
	// Secret is that of the old cluster, if the nodes have another one. WithoutAuthority leaves out what needs it.
	Secret           string
	WithoutAuthority bool
	// DatabaseBehind goes on although the database lacks rows that the backup does not have either.
	DatabaseBehind bool
	// AllowMisplaced goes on although a shard has devices that hash to another one. Their state is unreachable then.
	AllowMisplaced bool
	DryRun         bool // change nothing
	// KeepCommands leaves open commands open, and begins no hold. It is safe only if no device was served after the backup.
	KeepCommands bool
	// Isolated makes a copy that can run beside the original, but never replace it.
	Isolated bool
	// Withdrawer repeats the revocations and deletions that a later backup has recorded; nil only lists them.
	Withdrawer Withdrawer
	// Progress is told what is being done, and how many shards have it, from any goroutine; it may be nil.
	Progress func(step string, done, all int)
}

// Restored is what has become of a backup.
type Restored struct {
	Cluster  string   `json:"cluster,omitempty"`
	Nodes    int      `json:"nodes"`
	Before   bool     `json:"before,omitempty"` // it was restored already
	Compared int      `json:"compared"`         // shards whose state had the digest of the old leader's; not those of earlier attempts
	Notes    []string `json:"notes,omitempty"`
	// Undone describes the later changes that the restore loses.
	Undone []string `json:"undone,omitempty"`
}

// restore is one attempt.
type restore struct {
	RestoreOptions
	repo   *Repository
	m      *Manifest
	target Target
	logs   *spool
	stored []telemetry.Watermarks // nil without a database
	again  bool                   // the cluster has been restored before, and may have served since

	ended     atomic.Int64 // commands
	hold      int64        // see transfer.Plan
	compared  atomic.Int64
	rowless   map[telemetry.ShardID]bool // see skipRowless
	misplaced []string                   // by shard: a note, or ""
}

// Restore makes empty nodes the cluster of a backup, and returns when it is ready. After an error it may be called again, and
// goes on where it was.
func (r *Repository) Restore(ctx context.Context, m *Manifest, target Target, opt RestoreOptions) (out Restored, err error) {
	var c contents
	if err := cmp.Or(m.readable(), r.getDocument(ctx, m.Contents, &c)); err != nil {
		return out, err
	}
	if opt.WithoutAuthority {
		delete(c.Settings, authority.Kind)
	}
	if opt.Progress == nil {
		opt.Progress = func(string, int, int) {}
	}
	q := &transfer.Restore{
		Backup: string(m.ID), Of: m.Cluster, Replicas: opt.Replicas, Nodes: opt.Nodes,
		Authority: c.Settings[authority.Kind][authority.Kind], Secret: opt.Secret, Isolated: opt.Isolated, Check: true,
		Hold:   !opt.KeepCommands && !opt.Isolated,
		Sealed: sealedSettings(c.Settings), SecretLost: opt.WithoutAuthority,
	}
	plan, err := target.BeginRestore(ctx, q)
	if err != nil {
		return out, err
	}
	x := &restore{RestoreOptions: opt, repo: r, m: m, target: target, stored: plan.Stored, misplaced: make([]string, len(m.Shards))}
	out = Restored{Cluster: plan.Cluster, Nodes: plan.Nodes, Before: plan.Done}
	var repeated []repetition
	if x.again = plan.Done; x.again && !opt.Isolated { // the earlier run may have ended before its repetitions
		out.Undone, repeated = x.undone(ctx)
	}
	if !plan.Done {
		if err := x.skipRowless(ctx); err != nil {
			return out, err
		}
		if out.Notes, err = x.notes(); err != nil {
			return out, err
		}
		if !opt.Isolated {
			out.Undone, repeated = x.undone(ctx)
		}
		if opt.DryRun {
			out.Notes = append(out.Notes, plan.Unusable...)
			out.Notes = append(out.Notes, describeRepetitions("would be repeated", repeated)...)
			return out, nil
		}
		if out.Cluster, err = x.fill(ctx, q, c.Firmware); err != nil {
			return out, err
		}
		if n := x.ended.Load(); n > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("open commands that were ended because they may have been executed or canceled since: %d; see `sluice command list --status timed_out`", n))
		}
		out.Compared = int(x.compared.Load())
		out.Notes = append(out.Notes, slices.DeleteFunc(x.misplaced, func(note string) bool { return note == "" })...)
	}
	if opt.DryRun {
		return out, nil
	}
	notes, err := x.finish(ctx, &transfer.Finish{Backup: q.Backup, Settings: c.Settings, Secret: opt.Secret})
	if out.Notes = append(out.Notes, notes...); err != nil {
		return out, err
	}
	if err := repeat(ctx, repeated); err != nil {
		return out, err
	}
	out.Notes = append(out.Notes, describeRepetitions("repeated", repeated)...)
	return out, nil
}

// finish starts the cluster, and returns when it is ready.
func (x *restore) finish(ctx context.Context, q *transfer.Finish) (notes []string, _ error) {
	finished := false
	for step := "starting"; ; {
		x.Progress(step, 0, 0)
		started, err := x.target.FinishRestore(ctx, q)
		if refused, ok := errors.AsType[*client.Error](err); ok && finished && refused.Status == http.StatusUnauthorized {
			return append(notes, "the restored cluster requires tokens, like the original: check with `sluice status` that it is ready"), nil
		}
		finished = true
		if notes = append(notes, started.Notes...); err != nil || started.Waits == "" {
			return notes, err
		}
		step = "restored, but not ready yet: " + started.Waits
	}
}

// sealedSettings returns the documents that may be encrypted with the cluster secret, apart from the authority.
func sealedSettings(all transfer.Settings) transfer.Settings {
	sealed := transfer.Settings{}
	for kind, texts := range all {
		some := maps.Clone(texts)
		maps.DeleteFunc(some, func(_, text string) bool { return !strings.Contains(text, `"sealed":`) })
		if len(some) > 0 {
			sealed[kind] = some
		}
	}
	return sealed
}

// covers reports whether a database has everything that some watermarks claim.
func covers(have, claim telemetry.Watermarks) bool {
	both, ok := have.Union(claim)
	return ok && both == have
}

// baseFor is the latest snapshot of a shard of which nothing is missing in the store; false if there is none.
func (x *restore) baseFor(id telemetry.ShardID) (*Base, bool) {
	bases := x.m.Shards[id].Bases
	for i := len(bases) - 1; i >= 0; i-- {
		if x.stored == nil || covers(x.stored[id], bases[i].Watermarks) {
			return &bases[i], true
		}
	}
	return &bases[0], false
}

// ahead counts the shards of which the database has entries that the backup lacks.
func (x *restore) ahead() (shards int) {
	for i, w := range x.stored {
		if i < len(x.m.Shards) && slices.Max(w.To[:]) > x.m.Shards[i].Index {
			shards++
		}
	}
	return shards
}

// skipRowless finds the shards that a split has added and whose first snapshot is ahead of the database only by flushes without
// messages. The database lacks no row of those, so it counts as being at that snapshot, and gets their devices again.
func (x *restore) skipRowless(ctx context.Context) error {
	x.rowless = map[telemetry.ShardID]bool{}
	for id := range telemetry.ShardID(len(x.m.Shards)) {
		base, whole := x.baseFor(id)
		if whole || len(x.m.Cluster.Earlier) == 0 || x.stored[id] != (telemetry.Watermarks{}) {
			continue
		}
		state := machine.New(machine.Config{Shard: id, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: &replay{}, Dir: os.TempDir()})
		from := x.repo.readBlob(ctx, base.Snapshot)
		_, err := state.Restore(from, func(uint64) {})
		rowless := state.Counts().Flushed == 0 && state.SwitchedAt() > 0
		state.Close()
		if err = cmp.Or(from.err, err); err != nil {
			return fmt.Errorf("read the snapshot of shard %d: %w", id, err)
		}
		if rowless {
			x.stored[id], x.rowless[id] = base.Watermarks, true
		}
	}
	return nil
}

// notes say what will be missing, and the error why that is too much.
func (x *restore) notes() (notes []string, err error) {
	for _, lack := range x.m.Lacks {
		notes = append(notes, "the backup lacks "+lack)
	}
	if ahead := x.ahead(); ahead > 0 {
		notes = append(notes, fmt.Sprintf("the database is ahead of the backup in %d of %d shards: its readings stay, but other changes acknowledged after the backup are lost (unflushed readings, credentials, revocations, deletions, shadows, jobs)", ahead, len(x.m.Shards)))
	}
	if n := len(x.rowless); n > 0 {
		notes = append(notes, fmt.Sprintf("the database predates a shard split: all rows are restored, but its history may lack attributes that were set in %d shards before their first backup", n))
	}
	behind, needed := 0, time.Time{}
	for i := range x.m.Shards {
		if base, ok := x.baseFor(telemetry.ShardID(i)); !ok {
			if behind++; base.Time.After(needed) {
				needed = base.Time
			}
		}
	}
	if behind == 0 {
		return notes, nil
	}
	what := fmt.Sprintf("rows of %d of %d shards are missing from both the database and the backup", behind, len(x.m.Shards))
	if !x.DatabaseBehind {
		return nil, fmt.Errorf("%s: restore the database to %s or later, choose an earlier backup with --before, or continue without these rows with --database-behind", what, needed.Add(time.Second).Format(time.RFC3339))
	}
	return append(notes, what+": these shards store nothing until the rows are restored or you run `sluice shards accept-loss --all`"), nil
}

// fill creates the cluster and gives it all but its settings.
func (x *restore) fill(ctx context.Context, q *transfer.Restore, firmware map[string]Blob) (cluster string, err error) {
	x.Progress("reading the logs", 0, 0)
	if x.logs, err = x.repo.spoolLogs(ctx, x.m); err != nil {
		return "", err
	}
	defer x.logs.close()
	q.Check = false
	plan, err := x.target.BeginRestore(ctx, q)
	if err != nil || plan.Done {
		return plan.Cluster, err
	}
	x.hold = plan.Hold
	all, each := errgroup.WithContext(ctx)
	all.SetLimit(shardsAtOnce)
	var done atomic.Int64
	x.Progress("restoring shards", 0, len(plan.Shards))
	for i, have := range plan.Shards {
		all.Go(func() error {
			if have.Index == 0 {
				if err := x.shard(each, telemetry.ShardID(i), have.Files); err != nil {
					return fmt.Errorf("restore shard %d: %w", i, err)
				}
			}
			x.Progress("restoring shards", int(done.Add(1)), len(plan.Shards))
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return "", err
	}
	for i, sum := range slices.Sorted(maps.Keys(firmware)) {
		x.Progress("restoring firmware", i, len(firmware))
		err := send(ctx, func(w io.Writer) error {
			_, err := io.Copy(w, x.repo.readBlob(ctx, firmware[sum]))
			return err
		}, func(body io.Reader) error {
			return x.target.RestoreFirmware(ctx, q.Backup, sum, firmware[sum].Size, body)
		})
		if err != nil {
			return "", fmt.Errorf("restore firmware with SHA-256 %s: %w", sum, err)
		}
	}
	return plan.Cluster, nil
}

// shard gives the replicas of one the files behind an entry, and their state.
func (x *restore) shard(ctx context.Context, id telemetry.ShardID, filesUpTo uint64) error {
	to := transfer.Target{Backup: string(x.m.ID), Shard: id}
	var files []File
	if err := x.repo.getDocument(ctx, x.m.Shards[id].Files, &files); err != nil {
		return err
	}
	if files = slices.DeleteFunc(files, func(f File) bool { return f.Segment.To <= filesUpTo }); len(files) > 0 {
		err := send(ctx, func(w io.Writer) (err error) {
			out := transfer.NewWriter(w)
			for i := 0; i < len(files) && err == nil; i++ {
				err = out.Item(files[i].Segment, x.repo.readBlob(ctx, files[i].Blob))
			}
			return out.End(err)
		}, func(body io.Reader) error { return x.target.RestoreFiles(ctx, to, body) })
		if err != nil {
			return err
		}
	}
	state, seed, err := x.state(ctx, id)
	if err != nil {
		return err
	}
	defer state.Close()
	return send(ctx, func(w io.Writer) error {
		view, out := state.Snapshot(), transfer.NewWriter(w)
		defer view.Release()
		err := out.Item(seed, nil)
		if err == nil {
			_, err = view.Write(out)
		}
		return out.End(err)
	}, func(body io.Reader) error { return x.target.RestoreSnapshot(ctx, to, body) })
}

// state is that of a shard, with all rows that the store lacks and the backup has.
func (x *restore) state(ctx context.Context, id telemetry.ShardID) (state *replay, seed transfer.Seed, err error) {
	base, whole := x.baseFor(id)
	var stored *telemetry.Watermarks
	if x.stored != nil {
		stored = &x.stored[id]
	}
	if state, err = x.repo.checkedState(ctx, x.m, x.logs, id, base, stored); err != nil {
		return nil, seed, err
	}
	if err = state.prepare(x.m, stored); x.AllowMisplaced && errors.As(err, new(*machine.MisplacedError)) {
		x.misplaced[id] = fmt.Sprintf("shard %d: %v", id, err)
	} else if err != nil {
		state.Close()
		return nil, seed, err
	}
	features, _ := components.Of(state) // no other goroutine has this machine
	if !x.KeepCommands {
		x.ended.Add(int64(features.Commands.EndRestored(time.Now().UnixMicro())))
	}
	if x.hold != 0 {
		features.Hold.Begin(x.hold, x.hold)
	}
	if x.rowless[id] {
		state.MarkUnflushed()
	}
	if state.compared {
		x.compared.Add(1)
	}
	at := state.Progress()
	seed = transfer.Seed{Position: transfer.Position{Index: at.Applied, Term: at.Term, Durable: at.Durable}, Stored: at.Watermarks}
	if _, seed.Digest = state.Digest(); !whole { // the shard finds out what is lost, and says it
		have := x.stored[id]
		seed.Stored = telemetry.Watermarks{}
		seed.Stored.To[telemetry.LaneLive] = min(have.Low(), at.Watermarks.Low())
		seed.Stored.To[telemetry.LaneLate] = min(have.To[telemetry.LaneLate], at.Watermarks.To[telemetry.LaneLate])
	}
	return state, seed, nil
}

const (
	// sendTries and sendPause let a node start again meanwhile.
	sendTries = 5
	sendPause = time.Second
)

// send gives a request the body that write makes. An error of write is the cause of any other.
func send(ctx context.Context, write func(io.Writer) error, request func(io.Reader) error) error {
	for try := 1; ; try++ {
		r, w := io.Pipe()
		written := make(chan error, 1)
		go func() {
			err := write(w)
			w.CloseWithError(err)
			written <- err
		}()
		err := request(r)
		_ = r.Close() // never fails
		if cause := <-written; cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
			return cause
		}
		if err == nil || try == sendTries || errors.Is(err, v1.ErrConflict) || errors.Is(err, v1.ErrInvalid) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Duration(try) * sendPause):
		}
	}
}
