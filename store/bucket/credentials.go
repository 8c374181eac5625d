package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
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

// finder is a credentials.Provider that looks where AWS's own tools look, for an
// Config without keys. The first place that somebody has set up counts, also when
// it has no answer: another one would have the rights of somebody else.
type finder struct {
	region string
	client *http.Client // of the services that hand out credentials, never of the bucket

	last  credentials.Value
	until time.Time
}

// DefaultCredentials returns the AWS credentials of this process, as used for a bucket without keys. They renew themselves.
func DefaultCredentials(client *http.Client) *credentials.Credentials {
	return credentials.New(&finder{region: os.Getenv("AWS_REGION"), client: client})
}

// IsExpired implements credentials.Provider.
func (f *finder) IsExpired() bool { return !time.Now().Before(f.until) }

// Retrieve implements credentials.Provider.
func (f *finder) Retrieve() (credentials.Value, error) { return f.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (f *finder) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	own := &credentials.CredContext{Client: f.client}
	if cc != nil {
		own.Context = cc.Context
	}
	v, err := f.find(own)
	now := time.Now()
	if err != nil && f.last.Expiration.After(now) {
		v, err = f.last, nil // still good: whoever hands them out is away for a moment
		f.until = now.Add(renewAgain)
		return v, err
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("find AWS credentials: %w", err)
	}
	f.last, f.until = v, now.Add(renewAgain)
	if !v.Expiration.IsZero() {
		f.until = now.Add(time.Duration(renewAt * float64(v.Expiration.Sub(now))))
	}
	return v, nil
}

func (f *finder) find(cc *credentials.CredContext) (credentials.Value, error) {
	profile := os.Getenv("AWS_PROFILE")
	name := cmp.Or(profile, "default")
	all, loadErr := loadProfiles()
	if profile != "" && all[name]["credential_source"] == "Environment" { // the variables are the source of its role
		return f.assume(cc, all, []string{name})
	}
	if v, err := fromEnvironment(cc); err != nil || v.AccessKeyID != "" {
		return v, err
	}
	if file := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); file != "" {
		role := f.iam()
		role.Endpoint = os.Getenv("AWS_ENDPOINT_URL_STS")
		return from("the role for the web identity in "+file, role, cc)
	}
	if loadErr != nil { // it may name a role, so the machine's must not take its place
		return credentials.Value{}, loadErr
	}
	if all[name]["role_arn"] != "" {
		return f.assume(cc, all, []string{name})
	}
	v, err := (&credentials.FileAWSCredentials{}).RetrieveWithCredContext(cc)
	switch {
	case err == nil && v.AccessKeyID != "":
		return v, nil
	case profile != "":
		return v, fmt.Errorf("profile %s: %w", profile, cmp.Or(err, errors.New("it has no keys")))
	case err != nil && !errors.Is(err, fs.ErrNotExist) && os.Getenv("AWS_SHARED_CREDENTIALS_FILE") != "":
		return v, fmt.Errorf("shared credentials file: %w", err)
	}
	if containerURI() != "" {
		return f.fromContainer(cc)
	}
	place := "no keys are configured; instance role"
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		place = fmt.Sprintf("no keys are configured (shared credentials file: %v); instance role", err)
	}
	return f.fromMachine(cc, place)
}

// fromEnvironment returns no keys and no error if the variables are not set.
func fromEnvironment(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := (&credentials.EnvAWS{}).RetrieveWithCredContext(cc)
	if err != nil || (v.AccessKeyID == "") != (v.SecretAccessKey == "") {
		return v, cmp.Or(err, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set"))
	}
	return v, nil
}

func (f *finder) iam() *credentials.IAM {
	return &credentials.IAM{Region: cmp.Or(f.region, os.Getenv("AWS_DEFAULT_REGION"))}
}

func containerURI() string {
	return cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
}

func (f *finder) fromContainer(cc *credentials.CredContext) (credentials.Value, error) {
	if containerURI() == "" { // the library would ask for the machine's role
		return credentials.Value{}, errors.New("neither AWS_CONTAINER_CREDENTIALS_RELATIVE_URI nor AWS_CONTAINER_CREDENTIALS_FULL_URI is set")
	}
	return from("the container's credentials at "+containerURI(), f.iam(), cc)
}

func (f *finder) fromMachine(cc *credentials.CredContext, place string) (credentials.Value, error) {
	if strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		return credentials.Value{}, errors.New("none found: set its access_key and secret_key, or give this process an IAM role or the AWS_* variables")
	}
	role := f.iam()
	role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	return from(place, role, cc)
}

// from names the place whose answer an error is.
func from(place string, p credentials.Provider, cc *credentials.CredContext) (credentials.Value, error) {
	v, err := p.RetrieveWithCredContext(cc)
	if err != nil {
		return v, fmt.Errorf("%s: %w", place, err)
	}
	return v, nil
}
