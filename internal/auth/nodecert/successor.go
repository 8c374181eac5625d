package nodecert

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

// A node that starts from the directory of sluice cert init, or has been off, may know only a former authority of its cluster.
// The others still trust its certificate, but it does not trust theirs. So it asks one of them for the present authority. It proves
// itself with its certificate, and the other node proves the answer with the cluster's secret.

// FetchSuccessor asks the node at an address for the authority that has succeeded the keeper's, and puts it in force. The [Renewer]
// then updates the directory. secrets are those of the cluster.
func FetchSuccessor(ctx context.Context, address string, dir Dir, keeper *authority.Keeper, secrets ...string) error {
	own, err := keeper.Authority()
	if err != nil {
		return err
	}
	pair, err := tls.LoadX509KeyPair(dir.Certificate(), dir.Certificate())
	if err != nil {
		return fmt.Errorf("read the certificate of this node: %w", err)
	}
	// The server's certificate is of the unknown authority. The proof, which is bound to this session, authenticates it instead.
	conf := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}}
	answer, session, err := exchange(ctx, address, conf, &joinRequest{Successor: true})
	if err != nil {
		return err
	}
	if answer.Refused != "" {
		return &RefusedError{answer.Refused}
	}
	if !slices.ContainsFunc(secrets, func(secret string) bool {
		want, err := proveAuthority(secret, session, answer.Authority)
		return secret != "" && err == nil && hmac.Equal(want, answer.Proof)
	}) {
		return errors.New("the response is not signed with this node's cluster.secret")
	}
	next, err := keeper.Open(answer.Authority)
	if err != nil {
		return err
	}
	if !next.Succeeds(own) {
		return errors.New("the peer's CA is not a successor of this node's CA")
	}
	return keeper.Use(map[string]string{authority.Kind: answer.Authority})
}

// successor answers FetchSuccessor. The secret alone is not enough to ask, because it opens the keys in the answer.
func (h *Host) successor(ctx context.Context, a *authority.Authority, session *tls.ConnectionState) (out joinAnswer, err error) {
	if len(session.PeerCertificates) == 0 {
		return out, errors.New("a node certificate is required")
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	roots.AppendCertsFromPEM(a.NodesCA())
	for _, c := range session.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	opts := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	if _, err := session.PeerCertificates[0].Verify(opts); err != nil {
		return out, fmt.Errorf("the node's certificate is not trusted: %w", err)
	}
	out.Authority = h.Keeper.Text()
	out.Proof, err = proveAuthority(h.Cluster(ctx).Secret, session, out.Authority)
	return out, err
}

func proveAuthority(secret string, session *tls.ConnectionState, text string) ([]byte, error) {
	binding, err := session.ExportKeyingMaterial("EXPORTER-sluice-successor-1", nil, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("bind the CA to the TLS session: %w", err)
	}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(slices.Concat([]byte("sluice successor 1 "), binding, []byte(text)))
	return mac.Sum(nil), nil
}
