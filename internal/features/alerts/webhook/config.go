package webhook

import (
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

// Config says where events go.
type Config struct {
	URL    string // http or https
	Secret string // key of the signature, 16 bytes or more; empty: requests are not signed
	// SeverityMin leaves out anomalies below it; 0 sends all.
	SeverityMin float64
	// Timeout of one attempt. Default 10 s.
	Timeout time.Duration
	// Attempts until an event is a dead letter. Default 0: as many as fit into a day.
	Attempts int
	// DeadLetters is the file to which events go that nobody took, a line of JSON
	// each. It is closed to further ones at 64 MiB; they are counted and logged.
	DeadLetters string
	// Keyring encrypts these lines, see DecryptDeadLetters; nil leaves them plain.
	Keyring *atrest.Keyring
}

const (
	timeoutUsual    = 10 * time.Second
	attemptsMax     = 100
	keepUsual       = 24 * time.Hour
	retryAfterMax   = 6 * time.Hour // of the day of retries, so that several attempts remain
	deadBytesMax    = 64 << 20
	secretBytesMin  = 16
	answerBytesMax  = 4 << 10 // of an answer are read, so that the connection can be used again
	severityHighest = 100
)

// Validate returns every problem at once.
func (c *Config) Validate() error {
	var errs []error
	if u, err := url.Parse(c.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		errs = append(errs, errors.New("url is not an http or https URL: use https://HOST/PATH"))
	}
	if c.Secret != "" && len(c.Secret) < secretBytesMin {
		errs = append(errs, fmt.Errorf("secret has %d bytes: use at least %d so that receivers can trust the signature", len(c.Secret), secretBytesMin))
	}
	if !(c.SeverityMin >= 0 && c.SeverityMin <= severityHighest) {
		errs = append(errs, fmt.Errorf("severity_min is %v: use 0 to 100", c.SeverityMin))
	}
	if c.Timeout < 0 {
		errs = append(errs, errors.New("timeout must not be negative"))
	}
	if c.Attempts < 0 || c.Attempts > attemptsMax {
		errs = append(errs, fmt.Errorf("attempts is %d: use 1 to %d, or 0 to keep retrying for %v", c.Attempts, attemptsMax, keepUsual))
	}
	if c.DeadLetters == "" {
		errs = append(errs, errors.New("dead_letters is empty: set a file for undeliverable events"))
	}
	return errors.Join(errs...)
}

func (c *Config) defaults() {
	if c.Timeout == 0 {
		c.Timeout = timeoutUsual
	}
}
