package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// BenchmarkCertificatesIssued measures devices that are registered with a certificate of the cluster, through one node of
// three, 200 in a request as sluice device import has them.
func BenchmarkCertificatesIssued(b *testing.B) {
	n := testcluster.Start(b).Nodes()[0]
	cl, err := n.Client()
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	if _, err := cl.CreateAuthority(b.Context(), v1.AuthorityRequest{}); err != nil {
		b.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		b.Fatal(err)
	}
	request := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	const batch, clients = 200, 8
	var next atomic.Int64
	var running sync.WaitGroup
	b.ResetTimer()
	for range clients {
		running.Go(func() {
			for first := next.Add(batch) - batch; first < int64(b.N); first = next.Add(batch) - batch {
				list := make([]v1.Registration, min(batch, int64(b.N)-first))
				for i := range list {
					list[i] = v1.Registration{Device: fmt.Sprintf("lamp-%d", first+int64(i)), Request: request}
				}
				out, err := cl.Register(b.Context(), list)
				if err != nil || out[0].Issued == "" {
					b.Error(out, err)
					return
				}
			}
		})
	}
	running.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "certificates/s")
}
