package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// Config names a bucket of an S3-compatible store.
type Config struct {
	Endpoint  string // https://HOST[:PORT], or http:// in a network of your own
	Bucket    string // must exist
	Region    string // empty: the store is asked for it
	AccessKey string // both keys empty: the credentials are found where AWS's own tools find them
	SecretKey string

	// Headers that the bucket wants with its objects, "NAME: VALUE" each: encryption,
	// storage class, owner, tags; x-amz-request-payer goes with every request.
	Headers []string
	// Addressing is where the bucket's name goes: virtual (host name), path, or auto,
	// which is virtual for the large providers and path for everybody else.
	Addressing string
	// MediaType is that of the objects; empty: Parquet.
	MediaType string
}

var lookups = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto, "virtual": minio.BucketLookupDNS, "path": minio.BucketLookupPath,
}

// Validate returns every problem at once.
func (c *Config) Validate() error {
	var errs []error
	if u, err := url.Parse(c.Endpoint); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.Path != "" && u.Path != "/" {
		errs = append(errs, errors.New("endpoint is not https://HOST[:PORT]"))
	}
	if c.Bucket == "" {
		errs = append(errs, errors.New("bucket is empty: specify an existing bucket"))
	}
	if (c.AccessKey == "") != (c.SecretKey == "") {
		errs = append(errs, errors.New("access key or secret key is empty: set both, or neither to use credentials from the environment"))
	}
	if _, err := parseHeaders(c.Headers); err != nil {
		errs = append(errs, err)
	}
	if _, ok := lookups[c.Addressing]; !ok {
		errs = append(errs, fmt.Errorf("invalid addressing %q: use auto, path or virtual", c.Addressing))
	}
	return errors.Join(errs...)
}

// S3 is a bucket behind the S3 API.
type S3 struct {
	client *minio.Client
	idle   func() // closes idle connections
	bucket string
	sha256 atomic.Bool // the store wants x-amz-checksum-sha256 instead of Content-MD5

	mediaType string
}

// New talks to nobody yet.
func New(cfg Config) (*S3, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	u, err := url.Parse(cfg.Endpoint)
	if err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(u.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("create S3 transport: %w", err)
	}
	transport.DialContext = tcp.DialContext(&net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second})
	transport.MaxIdleConnsPerHost = 64 // queries of the tier make as many concurrent requests
	s := &S3{idle: transport.CloseIdleConnections, bucket: cfg.Bucket, mediaType: cfg.MediaType}
	keys := credentials.NewStaticV4(cfg.AccessKey, cfg.SecretKey, "")
	if cfg.AccessKey == "" {
		keys = credentials.New(&finder{region: cfg.Region})
	}
	var way http.RoundTripper = transport
	if add, err := parseHeaders(cfg.Headers); err != nil {
		return nil, err
	} else if len(add) > 0 {
		way = &headers{next: transport, add: add, keys: keys}
	}
	s.client, err = minio.New(u.Host, &minio.Options{
		Creds: keys, Secure: u.Scheme == "https", Region: cfg.Region, Transport: way, BucketLookup: lookups[cfg.Addressing],
	})
	if err != nil {
		return nil, fmt.Errorf("create S3 client: %w", err)
	}
	return s, nil
}

// Close drops idle connections.
func (s *S3) Close() { s.idle() }

// List gives the keys below a prefix, in any order.
func (s *S3) List(ctx context.Context, prefix string) ([]string, error) {
	list, err := s.Objects(ctx, prefix)
	var keys []string
	for _, o := range list {
		keys = append(keys, o.Key)
	}
	return keys, err
}

// Get writes an object to w.
func (s *S3) Get(ctx context.Context, key string, w io.Writer) error {
	o, _, _, err := s.core().GetObject(ctx, s.bucket, key, minio.GetObjectOptions{})
	if err != nil {
		return refused(err)
	}
	_, err = io.Copy(w, o)
	return errors.Join(refused(err), o.Close())
}

// refused puts the store's code before its words: some say nothing else that tells
// one reason from another.
func refused(err error) error {
	var answer minio.ErrorResponse
	if !errors.As(err, &answer) || answer.Code == "" {
		return err
	}
	return &Error{Code: answer.Code, err: err}
}

// Error is a refusal of the store.
type Error struct {
	Code string // of S3: AccessDenied, NoSuchBucket
	err  error
}

func (e *Error) Error() string { return e.Code + ": " + e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// Is makes an object that is not there fs.ErrNotExist, and a range beyond its end io.ErrUnexpectedEOF.
func (e *Error) Is(target error) bool {
	return target == fs.ErrNotExist && e.Code == "NoSuchKey" || target == io.ErrUnexpectedEOF && e.Code == "InvalidRange"
}
