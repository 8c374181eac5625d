package identity

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	enrollTimeout    = time.Minute // for each address
	responseBytesMax = 1 << 20
	applicationFile  = "enrollment.json"
)

// Enrollment exchanges a claim code for an Identity.
type Enrollment struct {
	Identity // with Addresses, and optionally Proxy and CA
	Code     string
	// Fingerprint is the hexadecimal SHA-256 of a certificate in the cluster's chain, which becomes the CA.
	Fingerprint string
	Dial        func(ctx context.Context, address string) (net.Conn, error)
}

// Run completes the Identity and stores it in dir. After a failure it can be repeated with the same code.
func (e *Enrollment) Run(ctx context.Context, dir string) error {
	a, err := storedApplication(dir)
	if err != nil {
		return fmt.Errorf("prepare the data directory: %w", err)
	}
	var errs []error
	for _, address := range e.Addresses {
		r, err := e.request(ctx, address, a)
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			err = fmt.Errorf("%w: pass the cluster's CA with --ca or --ca-sha256", err)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("enroll at %s: %w", address, err))
			continue
		}
		e.Site, e.Certificate, e.Key = r.Site, r.Certificate, a.Key
		if err := e.Save(dir); err != nil {
			return err
		}
		return os.Remove(filepath.Join(dir, applicationFile))
	}
	return errors.Join(errs...)
}

// storedApplication keeps the key across attempts, because the cluster may have used up the code for it.
func storedApplication(dir string) (a application, err error) {
	if data, err := os.ReadFile(filepath.Join(dir, applicationFile)); err == nil && json.Unmarshal(data, &a) == nil {
		return a, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return a, err
	}
	if a, err = newApplication(); err != nil {
		return a, err
	}
	data, _ := json.Marshal(a) // strings always encode
	return a, writePrivate(dir, applicationFile, data)
}

// request does without http.Client, whose transport would add to the size of the binary.
func (e *Enrollment) request(ctx context.Context, address string, a application) (r response, err error) {
	ctx, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()
	request, err := http.NewRequest(http.MethodPost, "https://"+address+"/api/v1/provision", bytes.NewReader(a.body()))
	if err != nil {
		return r, err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + e.Code}, "Content-Type": {"application/json"}}
	raw, err := e.Dial(ctx, address)
	if err != nil {
		return r, err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	conn := tls.Client(raw, e.pinningTLS(request.URL.Hostname()))
	if err := conn.HandshakeContext(ctx); errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, io.EOF) {
		return r, errors.New("the port does not speak TLS: use the cluster's shared port")
	} else if errors.Is(err, syscall.ECONNRESET) {
		return r, fmt.Errorf("%w during the TLS handshake: use the cluster's shared port, and check firewalls", syscall.ECONNRESET)
	} else if err != nil {
		return r, err
	}
	if err := request.Write(conn); err != nil {
		return r, err
	}
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, responseBytesMax)), request)
	if err != nil {
		return r, cmp.Or(ctx.Err(), err)
	}
	defer answer.Body.Close()
	if err = json.NewDecoder(answer.Body).Decode(&r); answer.StatusCode != http.StatusOK {
		return r, fmt.Errorf("%s: %s", answer.Status, cmp.Or(r.Detail, "the server is not a Sluice cluster"))
	}
	return r, err
}

// pinningTLS offers no ALPN, so that the shared port presents the same certificate as to the uplink.
func (e *Enrollment) pinningTLS(host string) *tls.Config {
	config := e.TLS(host, time.Now(), false)
	if e.Fingerprint == "" {
		return config
	}
	verify, want := config.VerifyConnection, strings.ReplaceAll(strings.TrimPrefix(strings.ToLower(e.Fingerprint), "sha256:"), ":", "")
	config.VerifyConnection = func(s tls.ConnectionState) error {
		for _, certificate := range s.PeerCertificates {
			if sum := sha256.Sum256(certificate.Raw); hex.EncodeToString(sum[:]) == want {
				e.CA = encodePEM("CERTIFICATE", certificate.Raw)
				return verify(s)
			}
		}
		return errors.New("no certificate of the server matches --ca-sha256: check the address, and that no proxy intercepts TLS")
	}
	return config
}
