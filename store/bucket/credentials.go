package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

const (
	// fetchMax bounds a question for credentials: the services that answer are on the
	// same machine, or in the same region.
	fetchMax = 10 * time.Second
	// renewAt is the part of their life after which credentials are fetched anew, so
	// that there is time to ask again when that does not work at once.
	renewAt = 0.8
	// renewAgain is the pause until then, and after which those without an end are
	// read again: somebody may have replaced a key in the file.
	renewAgain = time.Minute
)

// finder is a credentials.Provider for a Config without keys. It asks the default chain of the AWS SDK.
type finder struct {
	region string

	last  credentials.Value
	until time.Time
}

// DefaultCredentials returns the AWS credentials of this process, as used for a bucket without keys. They renew themselves.
func DefaultCredentials() *credentials.Credentials {
	return credentials.New(&finder{region: os.Getenv("AWS_REGION")})
}

// IsExpired implements credentials.Provider.
func (f *finder) IsExpired() bool { return !time.Now().Before(f.until) }

// Retrieve implements credentials.Provider.
func (f *finder) Retrieve() (credentials.Value, error) { return f.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (f *finder) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	v, err := f.find(ctx)
	now := time.Now()
	if err != nil && f.last.Expiration.After(now) {
		v, err = f.last, nil // still good: whoever hands them out is away for a moment
		f.until = now.Add(renewAgain)
		return v, err
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("find AWS credentials: %w; set its access_key and secret_key, or give this process an IAM role or the AWS_* variables", err)
	}
	f.last, f.until = v, now.Add(renewAgain)
	if !v.Expiration.IsZero() {
		f.until = now.Add(time.Duration(renewAt * float64(v.Expiration.Sub(now))))
	}
	return v, nil
}

// find loads the chain anew, so that a key that has been replaced in a file is used.
func (f *finder) find(ctx context.Context) (credentials.Value, error) {
	// The SDK would skip half a key, and go on to the role of the machine.
	if (os.Getenv("AWS_ACCESS_KEY_ID") == "") != (os.Getenv("AWS_SECRET_ACCESS_KEY") == "") {
		return credentials.Value{}, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	ctx, cancel := context.WithTimeout(ctx, fetchMax)
	defer cancel()
	cfg, err := config.LoadDefaultConfig(ctx,
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
			t.DialContext = tcp.DialContext(&net.Dialer{})
			t.DisableKeepAlives = true
		})),
		config.WithDefaultRegion(cmp.Or(f.region, "us-east-1")),
		config.WithSharedConfigProfile(profileWithEnvironmentSource(ctx)),
		config.WithRetryMaxAttempts(1), // the caller retries
	)
	if err != nil {
		return credentials.Value{}, err
	}
	found, err := cfg.Credentials.Retrieve(ctx)
	v := credentials.Value{
		AccessKeyID: found.AccessKeyID, SecretAccessKey: found.SecretAccessKey, SessionToken: found.SessionToken, SignerType: credentials.SignatureV4,
	}
	if found.CanExpire {
		v.Expiration = found.Expires
	}
	return v, err
}

// profileWithEnvironmentSource returns AWS_PROFILE if its role is assumed with the keys in the environment. Unless it is given
// that profile explicitly, the SDK uses those keys themselves.
func profileWithEnvironmentSource(ctx context.Context) string {
	name := os.Getenv("AWS_PROFILE")
	profile, err := config.LoadSharedConfigProfile(ctx, name, func(o *config.LoadSharedConfigOptions) {
		if file := os.Getenv("AWS_CONFIG_FILE"); file != "" {
			o.ConfigFiles = []string{file}
		}
	})
	if err != nil || profile.CredentialSource != "Environment" {
		return ""
	}
	return name
}
