package nodecert

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// RefusedError is the last word of the cluster: another try with the same token is of no use.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "the cluster rejected the join request: " + e.Reason }

// Join gets the credentials of a node for a token, and writes them to the directory. After an error that is no
// RefusedError it can be repeated; the key stays in the directory until then. hosts are what others will know the node
// by.
func Join(ctx context.Context, dir Dir, t Token, hosts []string) error {
	key, text, err := dir.joiningKey()
	if err != nil {
		return err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return fmt.Errorf("create certificate signing request: %w", err)
	}
	ask := joinRequest{Node: t.Node, Secret: t.Secret, Request: request, Hosts: hosts}
	var errs []error
	for _, address := range t.Addresses {
		answer, err := t.ask(ctx, address, &ask)
		if err != nil {
			errs = append(errs, fmt.Errorf("contact %s: %w", address, err))
			continue
		}
		if answer.Refused != "" {
			return &RefusedError{answer.Refused}
		}
		if err := answer.check(time.Now()); err != nil {
			return err
		}
		err = dir.Write(&Credentials{Certificate: answer.Certificate, Key: text, CA: answer.CA, Authority: answer.Authority, Cluster: answer.Cluster})
		return errors.Join(err, os.Remove(dir.joining()))
	}
	return fmt.Errorf("no node accepted the join request: %w", errors.Join(errs...))
}

// check refuses a certificate that this machine would find invalid.
func (a *joinAnswer) check(now time.Time) error {
	cert, err := parse(a.Certificate)
	if err != nil {
		return fmt.Errorf("read the certificate of this node: %w", err)
	}
	if now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
		return fmt.Errorf("the time is %s on this machine but %s in the cluster, so the certificate would be invalid: set the clock",
			now.UTC().Format(time.RFC3339), a.Time.UTC().Format(time.RFC3339))
	}
	return nil
}

// joiningKey is the same until the machine has its certificate: the cluster knows it again.
func (d Dir) joiningKey() (crypto.Signer, []byte, error) {
	text, err := os.ReadFile(d.joining())
	if errors.Is(err, fs.ErrNotExist) {
		key, text, err := newKey()
		if err == nil {
			err = d.make()
		}
		if err == nil {
			err = replace(d.joining(), text, 0o600)
		}
		return key, text, err
	}
	if err != nil {
		return nil, nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, nil, fmt.Errorf("%s has no key: remove it", d.joining())
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w: remove it", d.joining(), err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, nil, fmt.Errorf("%s has a key that cannot sign: remove it", d.joining())
	}
	return signer, text, nil
}

const answerBytesMax = 1 << 20

// ask sends the request to one node, if it has a certificate of the authority that the token names.
func (t *Token) ask(ctx context.Context, address string, req *joinRequest) (answer joinAnswer, err error) {
	// The clock of a new machine may be wrong, and the certificate that is shown was made for this connection.
	answer, _, err = exchange(ctx, address, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, VerifyPeerCertificate: t.verify}, req)
	return answer, err
}

// exchange sends one request to the [Host] at an address, and reads its answer.
func exchange(ctx context.Context, address string, conf *tls.Config, req *joinRequest) (answer joinAnswer, session *tls.ConnectionState, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	nc, err := tcp.Dial(ctx, &net.Dialer{Timeout: greetMax}, address)
	if err != nil {
		return answer, nil, err
	}
	defer func() { _ = nc.Close() }() // everything is read
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })()
	if _, err := io.WriteString(nc, knock); err != nil {
		return answer, nil, err
	}
	conn := tls.Client(nc, conf)
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		if errors.Is(err, io.EOF) || errors.As(err, new(*net.OpError)) {
			err = fmt.Errorf("%w: the peer may run an older version or may not be a Sluice node", err)
		}
		return answer, nil, err
	}
	if err := json.NewDecoder(io.LimitReader(conn, answerBytesMax)).Decode(&answer); err != nil {
		return answer, nil, fmt.Errorf("read response: %w", err)
	}
	answer.Refused = obs.OneLine(answer.Refused)
	state := conn.ConnectionState()
	return answer, &state, nil
}

// verify finds the authority by its fingerprint among the certificates that the other end shows.
func (t *Token) verify(shown [][]byte, _ [][]*x509.Certificate) error {
	var chain []*x509.Certificate
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	for _, der := range shown {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if sum := sha256.Sum256(der); slices.Equal(sum[:], t.Authority) {
			roots.AddCert(c)
		}
		chain = append(chain, c)
		between.AddCert(c)
	}
	if len(chain) > 0 {
		if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, CurrentTime: chain[0].NotAfter}); err == nil {
			return nil
		}
	}
	return errors.New("the peer's certificate is not signed by the CA in the token: the peer belongs to another cluster, the CA was rotated, or the connection is being intercepted. Create a new token and check that it lists your nodes' addresses")
}
