package storagecmd

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
)

// ArchiveCmd is the command "sluice archive".
type ArchiveCmd struct {
	Restore archiveRestoreCmd `cmd:"" role:"viewer" help:"Restore rows from an archive, or from a copy of the embedded store, into a cluster."`
}

type archiveRestoreCmd struct {
	connect.APIFlags `group:"Whereto:"`
	Broker           []string `group:"Whereto:" placeholder:"HOST:PORT" help:"MQTT addresses of nodes (without TLS or authentication); default: discovered through --api."`

	Dir     string   `group:"Wherefrom:" type:"existingdir" help:"Directory of shard folders: a copy of an archive or of the store of one or more nodes."`
	Config  string   `group:"Wherefrom:" type:"existingfile" help:"Instead of --dir: node configuration with the archive settings. Its credentials need read permission."`
	Cluster string   `group:"Wherefrom:" placeholder:"ID" help:"Id of the cluster that wrote the archive; required if the bucket holds several."`
	Skip    []string `group:"Wherefrom:" placeholder:"KEY" help:"Objects to skip, such as corrupt ones."`

	Work        string `group:"Progress:" type:"path" default:"sluice-restore" help:"Working directory for the resume position and for one object and its messages at a time."`
	NoVerify    bool   `group:"Progress:" help:"Do not look the readings up in the store; report only acknowledgements."`
	InFlight    int    `group:"Progress:" default:"512" help:"Maximum number of unacknowledged publishes."`
	Connections int    `group:"Progress:" default:"0" help:"Number of MQTT connections; 0 means two per broker."`
}

func (archiveRestoreCmd) Help() string {
	return `Rows are republished at QoS 1 as their original messages with their original timestamps, one
object at a time. The target cluster can have any number of shards and any store. Run the command
again to resume an interrupted restore without creating duplicates. Rows are looked up in the store
and reported as stored, already present or missing. Missing rows make the command fail, and the
next run retries their objects.

Scores and anomalies are recomputed and sent to any configured webhook. The time of receipt,
which determines retention, is the time of the restore.

  sluice archive restore --config node.yaml --api http://new-cluster:8080
  sluice archive restore --dir /backup/n0/store`
}

func (c *archiveRestoreCmd) Run(ctx context.Context) error {
	src, prefix, done, err := c.source(ctx)
	if err != nil {
		return err
	}
	defer done()
	objects, err := progress.Working(false, "listing the segments", func() ([]archive.Object, error) { return archive.Objects(ctx, src, prefix) })
	if err != nil {
		return err
	}
	objects = slices.DeleteFunc(objects, func(o archive.Object) bool { return slices.Contains(c.Skip, o.Key) })
	if len(objects) == 0 {
		return errors.New("no segments found: specify the directory that contains the shard folders (shard-007/NAME.parquet)")
	}
	r := &restore{cmd: c, src: src, logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if r.PublishTarget, err = c.PublishTarget(ctx, c.Broker); err != nil {
		return err
	}
	if !c.NoVerify {
		if r.store, err = importreport.OpenStore(ctx, c.APIFlags, r.PublishTarget); err != nil {
			return err
		}
	}
	if err := r.open(c.describe(prefix)); err != nil {
		return err
	}
	for i := range objects {
		if err := r.object(ctx, &objects[i], objects[:i], i+1, len(objects)); err != nil {
			return err
		}
	}
	c.warnOfDeletions(ctx)
	return r.summarize()
}

// summarize prints the totals, including those of earlier runs, and decides the exit code.
func (r *restore) summarize() error {
	p := r.position.restoreCounts
	p.add(r.incomplete)
	fmt.Fprintf(output.Stdout, "%s rows of %d objects restored in %s messages: %s\n",
		output.Count(p.Rows), len(r.position.Done)+r.incompleteObjects, output.Count(p.Messages), r.outcomes(p))
	if p.Verified.Missing > 0 {
		return importreport.Missing(p.Verified.Missing)
	}
	if p.Unstored > 0 {
		return fmt.Errorf("%s messages were not stored as telemetry: see sluice quarantine list, and the lines above", output.Count(p.Unstored))
	}
	return nil
}

func (c *archiveRestoreCmd) describe(prefix string) string {
	if c.Dir != "" {
		return c.Dir
	}
	return prefix
}

// source is where objects come from, and the prefix of their keys.
func (c *archiveRestoreCmd) source(ctx context.Context) (src archive.Source, prefix string, done func(), err error) {
	if (c.Dir == "") == (c.Config == "") {
		return nil, "", nil, errors.New("no source specified: use --dir DIR, or --config FILE of a node with an archive")
	}
	if c.Dir != "" {
		return archive.Dir(c.Dir), "", func() {}, nil
	}
	cfg, err := node.LoadConfig(c.Config, os.Environ(), nil)
	if err != nil {
		return nil, "", nil, err
	}
	in := cfg.ArchiveBucket()
	if in.Endpoint == "" {
		return nil, "", nil, fmt.Errorf("%s does not configure an archive: set archive.enabled or archive.endpoint", c.Config)
	}
	s3, err := bucket.New(in.Client())
	if err != nil {
		return nil, "", nil, fmt.Errorf("archive: %w", err)
	}
	prefix = in.Folder()
	id := c.Cluster
	if id == "" {
		if id, err = onlyCluster(ctx, s3, prefix); err != nil {
			s3.Close()
			return nil, "", nil, err
		}
	}
	return s3, prefix + id + "/", s3.Close, nil
}

// onlyCluster is the cluster whose archive is below a prefix.
func onlyCluster(ctx context.Context, src archive.Source, prefix string) (string, error) {
	keys, err := src.List(ctx, prefix)
	if err != nil {
		return "", fmt.Errorf("list the archive: %w", err)
	}
	var ids []string
	for _, k := range keys {
		if id, _, ok := strings.Cut(strings.TrimPrefix(k, prefix), "/"); ok && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	switch len(ids) {
	case 0:
		return "", fmt.Errorf("no archive found under %q: check archive.bucket and archive.prefix in the configuration", prefix)
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("the archive contains several clusters: choose one with --cluster: %s", strings.Join(ids, ", "))
}

// restore is a run of the command.
type restore struct {
	cmd    *archiveRestoreCmd
	logger *slog.Logger
	src    archive.Source
	connect.PublishTarget
	position restorePosition
	store    importer.Store // nil disables verification

	// Objects with missing rows stay out of the position, so that the next run retries them.
	incomplete        restoreCounts
	incompleteObjects int
}

// restorePosition is what a later run needs to know, in restore.json of the working directory.
type restorePosition struct {
	Version int      `json:"version"` // 1
	Source  string   `json:"source"`
	Cluster string   `json:"cluster,omitempty"` // that is restored into
	Done    []string `json:"done"`              // keys
	restoreCounts
}

// restoreCounts are the outcomes of one or more objects.
type restoreCounts struct {
	Rows     int64 `json:"rows"`
	Messages int64 `json:"messages"`
	Unstored int64 `json:"unstored"` // messages in quarantine or refused

	Verified importer.Verification `json:"verified,omitzero"`
}

func (c *restoreCounts) add(other restoreCounts) {
	c.Rows += other.Rows
	c.Messages += other.Messages
	c.Unstored += other.Unstored
	c.Verified.Add(other.Verified)
}

func (r *restore) outcomes(c restoreCounts) string {
	if r.store == nil {
		return importreport.NotVerified
	}
	return importreport.Outcomes(c.Verified)
}

// countsOf counts only the rows of an import that are not known to be absent from the store.
func countsOf(sum *importer.Summary) restoreCounts {
	c := restoreCounts{Rows: sum.Readings, Messages: sum.Messages, Unstored: sum.Bad + sum.Quarantined + sum.Refused}
	c.Verified.Skipped = sum.Readings
	if v := sum.Verified; v != nil {
		c.Rows = v.Stored + v.Present + v.Found + v.Skipped
		c.Verified = *v
	}
	return c
}

const restoreVersion = 1

func (r *restore) path(name string) string { return filepath.Join(r.cmd.Work, name) }

// open reads the position of an earlier run.
func (r *restore) open(source string) error {
	if err := os.MkdirAll(r.cmd.Work, 0o700); err != nil {
		return fmt.Errorf("create working directory: %w", err)
	}
	r.position = restorePosition{Version: restoreVersion, Source: source, Cluster: r.Cluster}
	b, err := os.ReadFile(r.path("restore.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var was restorePosition
	if err == nil {
		err = json.Unmarshal(b, &was)
	}
	switch {
	case err != nil:
		return fmt.Errorf("read restore position: %w", err)
	case was.Version != restoreVersion:
		return format.Check(r.path("restore.json"), was.Version, restoreVersion, restoreVersion)
	case was.Source != source || was.Cluster != r.Cluster:
		return fmt.Errorf("%s belongs to a restore from %s into cluster %s: use another --work", r.path("restore.json"), was.Source, was.Cluster)
	}
	r.position = was
	return nil
}

func (r *restore) save() error {
	b, err := json.Marshal(&r.position)
	if err == nil {
		err = vfs.ReplaceFile(r.path("restore.json"), b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save restore position: %w", err)
	}
	return nil
}

// object restores one object that is not done yet.
func (r *restore) object(ctx context.Context, o *archive.Object, before []archive.Object, at, of int) error {
	file := r.path(fmt.Sprintf("%s-%s.ndjson.gz", parquet.FolderName(o.Shard), strings.TrimSuffix(parquet.Name(store.Range{From: o.From, To: o.To}), ".parquet")))
	if slices.Contains(r.position.Done, o.Key) {
		return r.clean(file) // of a run that ended just there
	}
	if !o.Covered(before) {
		has, err := progress.Working(false, fmt.Sprintf("reading segment %d of %d", at, of), func() (archive.Restored, error) { return r.prepare(ctx, o, before, file) })
		if err != nil {
			return fmt.Errorf("%w (skip it with --skip %s)", err, o.Key)
		}
		var counts restoreCounts
		if has.Messages > 0 {
			sum, err := r.publish(ctx, file)
			if err != nil {
				return err
			}
			counts = countsOf(&sum)
		}
		fmt.Fprintf(output.Stdout, "%d of %d  %s: %s rows in %s messages: %s\n",
			at, of, o.Key, output.Count(has.Rows), output.Count(has.Messages), r.outcomes(counts))
		if counts.Verified.Missing > 0 {
			r.incomplete.add(counts)
			r.incompleteObjects++
			return r.clean(file)
		}
		r.position.add(counts)
	}
	r.position.Done = append(r.position.Done, o.Key)
	if err := r.save(); err != nil {
		return err
	}
	return r.clean(file)
}

func (r *restore) clean(file string) error {
	for _, name := range []string{file, file + ".state"} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// prepare makes the file of an object's messages. It holds the same bytes whenever it is made, so that the
// position within it is good for the next one as well.
func (r *restore) prepare(ctx context.Context, o *archive.Object, before []archive.Object, file string) (has archive.Restored, err error) {
	work := r.path("segment")
	if err := os.RemoveAll(work); err != nil {
		return has, err
	}
	if err := os.Mkdir(work, 0o700); err != nil {
		return has, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	f, err := os.Create(file)
	if err != nil {
		return has, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buffered := bufio.NewWriterSize(f, 1<<16)
	packed, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed)
	if err != nil {
		return has, err
	}
	if has, err = archive.Messages(ctx, r.logger, r.src, o, before, work, packed); err != nil {
		return has, err
	}
	return has, errors.Join(packed.Close(), buffered.Flush())
}

func (r *restore) publish(ctx context.Context, file string) (sum importer.Summary, err error) {
	report := &importreport.Lines{W: output.Stderr, What: "not stored as telemetry"}
	im, err := importer.New(r.logger, importer.Config{
		Input: datafile.Options{Path: file, Complete: true, Format: datafile.Format{Kind: datafile.KindMessages}}, State: file + ".state", Brokers: r.Brokers, Relay: r.Relay, Cluster: r.Cluster,
		InFlight: r.cmd.InFlight, Connections: r.cmd.Connections, Bad: report.Bad, Store: r.store,
	})
	if err != nil {
		return sum, err
	}
	meter := report.Watch(im)
	sum, err = im.Run(ctx)
	meter.Stop()
	report.End()
	importreport.PrintGaps(output.Stderr, sum.Gaps)
	if err != nil {
		return sum, importreport.Explain(err, file)
	}
	if sum.VerifyErr != nil {
		return sum, fmt.Errorf("verify the acknowledged rows: %w; run the same command again to resume", sum.VerifyErr)
	}
	return sum, nil
}
