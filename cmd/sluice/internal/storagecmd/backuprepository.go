package storagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/wal"
)

// repositoryFlags say where backups are.
type repositoryFlags struct {
	Repository string `arg:"" optional:"" help:"A directory, or s3://BUCKET/PREFIX."`

	Config     string   `type:"path" placeholder:"FILE" help:"Node configuration to read the bucket settings from; the repository then defaults to backups/ in that bucket."`
	Endpoint   string   `env:"SLUICE_BUCKET_ENDPOINT" placeholder:"URL" help:"Object store URL. Credentials come from SLUICE_BUCKET_ACCESS_KEY and SLUICE_BUCKET_SECRET_KEY, or the standard AWS sources."`
	Region     string   `env:"SLUICE_BUCKET_REGION" help:"Bucket region; default: detected automatically."`
	Header     []string `env:"SLUICE_BUCKET_HEADERS" placeholder:"'NAME: VALUE'" help:"Header that the bucket requires for objects; may be repeated."`
	Addressing string   `env:"SLUICE_BUCKET_ADDRESSING" help:"Bucket addressing style: auto, path or virtual."`

	KeyFile     string `xor:"key" placeholder:"FILE" help:"File containing the backup encryption key (generate one with head -c 32 /dev/urandom | base64); default: SLUICE_BACKUP_KEY."`
	Unencrypted bool   `xor:"key" help:"Use unencrypted backups. Anyone who can read them has access to all cluster data."`
}

func (f *repositoryFlags) keys() ([]wal.Key, error) {
	text := os.Getenv("SLUICE_BACKUP_KEY")
	if f.Unencrypted {
		return nil, nil
	}
	if f.KeyFile != "" {
		b, err := os.ReadFile(f.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("read the backup key: %w", err)
		}
		text = string(b)
	}
	keys, err := wal.ParseKeys(text)
	if err == nil && len(keys) == 0 {
		err = errors.New("backups require an encryption key: set --key-file or SLUICE_BACKUP_KEY (generate one with head -c 32 /dev/urandom | base64), or pass --unencrypted")
	}
	return keys, err
}

// bucket is the one that the flags name, over what a node's configuration says.
func (f *repositoryFlags) bucket() (in node.BucketConfig, err error) {
	in.AccessKey, in.SecretKey = os.Getenv("SLUICE_BUCKET_ACCESS_KEY"), os.Getenv("SLUICE_BUCKET_SECRET_KEY")
	if f.Config != "" {
		if in, err = node.LoadBucket(f.Config, os.Environ()); err != nil {
			return in, err
		}
		in.Prefix = in.Folder() + "backups"
	}
	if rest, named := strings.CutPrefix(f.Repository, "s3://"); named {
		in.Name, in.Prefix, _ = strings.Cut(rest, "/")
	}
	in.Endpoint, in.Region, in.Addressing = cmp.Or(f.Endpoint, in.Endpoint), cmp.Or(f.Region, in.Region), cmp.Or(f.Addressing, in.Addressing)
	if len(f.Header) > 0 {
		in.Headers = f.Header
	}
	if in.Endpoint == "" {
		return in, errors.New("no object store specified: use --endpoint, such as https://s3.REGION.amazonaws.com, or a --config file with bucket.endpoint")
	}
	return in, nil
}

// open runs do with the repository, and adds the remedy to what a bucket refuses.
func (f *repositoryFlags) open(do func(*backup.Repository) error) error {
	scheme, _, isURL := strings.Cut(f.Repository, "://")
	switch {
	case f.Repository == "" && f.Config == "":
		return errors.New("no backup repository specified: use a directory, s3://BUCKET/PREFIX, or --config FILE of a node with a bucket")
	case isURL && scheme != "s3":
		return fmt.Errorf("unsupported repository scheme %s://: use s3://BUCKET/PREFIX with --endpoint, or a directory", scheme)
	}
	keys, err := f.keys()
	if err != nil {
		return err
	}
	if f.Repository != "" && !isURL {
		return do(backup.Open(bucket.Dir(f.Repository), "", keys))
	}
	in, err := f.bucket()
	if err != nil {
		return err
	}
	cfg := in.Client()
	cfg.MediaType = "application/octet-stream"
	s3, err := bucket.New(cfg)
	if err != nil {
		return fmt.Errorf("bucket: %w", err)
	}
	defer s3.Close()
	return withAdvice(do(backup.Open(s3, in.Folder(), keys)))
}

var bucketAdvice = map[string]string{
	"AccessDenied":                 "grant s3:ListBucket, s3:GetObject and s3:PutObject, plus s3:DeleteObject for pruning; pass any headers that the bucket requires with --header",
	"InvalidAccessKeyId":           "check SLUICE_BUCKET_ACCESS_KEY or the AWS credentials in the environment",
	"SignatureDoesNotMatch":        "check SLUICE_BUCKET_SECRET_KEY or the AWS credentials in the environment",
	"NoSuchBucket":                 "create the bucket, or correct its name",
	"RequestTimeTooSkewed":         "correct the clock of this machine",
	"PermanentRedirect":            "check --region and --endpoint",
	"AuthorizationHeaderMalformed": "check --region and --endpoint",
	"InvalidObjectState":           "a lifecycle rule moved the object to cold storage: restore the objects, and exclude backups from such rules",
}

func withAdvice(err error) error {
	if refusal := (*bucket.Error)(nil); errors.As(err, &refusal) && bucketAdvice[refusal.Code] != "" {
		return fmt.Errorf("%w: %s", err, bucketAdvice[refusal.Code])
	}
	return err
}

// whichBackup chooses one.
type whichBackup struct {
	Backup backup.ID `xor:"which" placeholder:"ID" help:"Backup id; default: the latest."`
	Before string    `xor:"which" placeholder:"TIME" help:"Use the latest backup before this time; 2h means two hours ago."`
}

func (w *whichBackup) find(ctx context.Context, repo *backup.Repository) (*backup.Manifest, error) {
	var before time.Time
	if w.Before != "" {
		var err error
		if before, err = flagvalue.ParseTime(w.Before, time.Now()); err != nil {
			return nil, err
		}
	}
	return repo.Find(ctx, w.Backup, before)
}

// tier returns the bucket of the tier, if --config names one.
func (f *repositoryFlags) tier() (_ backup.Tier, done func(), _ error) {
	if f.Config == "" {
		return backup.Tier{}, func() {}, nil
	}
	in, keep, err := node.LoadTier(f.Config, os.Environ())
	if err != nil || in.Endpoint == "" {
		return backup.Tier{}, func() {}, err
	}
	objects, err := bucket.New(in.Client())
	if err != nil {
		return backup.Tier{}, nil, fmt.Errorf("bucket of the tier: %w", err)
	}
	return backup.Tier{List: objects.Objects, Prefix: in.Folder(), Retention: keep}, objects.Close, nil
}
