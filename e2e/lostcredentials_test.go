package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestNodeOfARestoredSecureClusterIsRebuilt: the credentials that it starts from again do not know the authority of the backup.
func TestNodeOfARestoredSecureClusterIsRebuilt(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have one loopback address")
	}
	t.Parallel()
	dir, network := t.TempDir(), fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	certInit := func(kit string, firstHost, count int) (nodes []*securedNode) {
		args := []string{"cert", "init", filepath.Join(dir, kit)}
		for i := range count {
			id := fmt.Sprint("n", i)
			m := &securedNode{fmt.Sprint(network, firstHost+i), filepath.Join(dir, kit+id), filepath.Join(dir, kit, id, "sluice.yaml")}
			nodes, args = append(nodes, m), append(args, "--node", fmt.Sprintf("%s/z%d=%s", id, i, m.host))
		}
		if _, stderr, code := try(t, args...); code != 0 {
			t.Fatal(stderr)
		}
		return nodes
	}
	old, nodes := certInit("old", 1, 1)[0], certInit("new", 2, 3)
	oldCA, err := os.ReadFile(filepath.Join(dir, "old", "ca.pem"))
	newCA, err2 := os.ReadFile(filepath.Join(dir, "new", "ca.pem"))
	ca, key, repo := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "key"), filepath.Join(dir, "repo")
	for _, err := range []error{err, err2, os.WriteFile(ca, slices.Concat(oldCA, newCA), 0o600), os.WriteFile(key, []byte(strings.Repeat("A", 43)+"=\n"), 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	succeeds := func(m *securedNode, output string, args ...string) {
		t.Helper()
		testenv.Eventually(t, strings.Join(args, " "), func() bool {
			stdout, _, code := try(t, append(args, "--api", "https://"+m.host+":8080", "--api-ca", ca, "--token-file", filepath.Join(m.dir, "admin.token"))...)
			return code == 0 && strings.Contains(stdout, output)
		})
	}
	kill := old.run(t)
	succeeds(old, "", "cluster", "init", "--shards", "1", "--replicas", "1")
	succeeds(old, "BEGIN CERTIFICATE", "cert", "authority", "--pem", "nodes")
	succeeds(old, "", "cluster", "invite", "n9") // so the cluster has stored its authority
	succeeds(old, "", "backup", "create", repo, "--key-file", key)
	kill()

	for _, m := range nodes {
		kill = m.run(t)
	}
	succeeds(nodes[0], "", "backup", "restore", repo, "--key-file", key, "--nodes", "n0,n1,n2", "--secret-file", filepath.Join(dir, "old", "secret"))
	for _, m := range nodes {
		testenv.Eventually(t, m.host+" serves with a certificate of the backup's authority", func() bool {
			return strings.Contains(m.log(), "node is serving") && strings.Contains(m.log(), "the old certificate was issued by another CA")
		})
	}
	for _, m := range nodes[:2] { // a listener picks up its new certificate a moment later
		testenv.Eventually(t, m.host+" shows that certificate to its peers", func() bool { return showsCertificateOf(m.host+":7400", oldCA) })
	}
	kill()
	lost := nodes[2]
	if err := os.RemoveAll(lost.dir); err != nil {
		t.Fatal(err)
	}
	lost.run(t)
	testenv.Eventually(t, "n2 serves again", func() bool { return strings.Count(lost.log(), "node is serving") == 2 })
	if !strings.Contains(lost.log(), "fetched the current cluster CA") {
		t.Error("n2 has joined without fetching the authority")
	}
}

// showsCertificateOf reports whether a TLS listener presents a certificate of an authority, whatever it then makes of the client.
func showsCertificateOf(addr string, authority []byte) (verified bool) {
	opts := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	opts.Roots.AppendCertsFromPEM(authority)
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		for _, c := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(c)
		}
		_, err := s.PeerCertificates[0].Verify(opts)
		verified = err == nil
		return err
	}})
	if err == nil {
		conn.Close()
	}
	return verified
}
