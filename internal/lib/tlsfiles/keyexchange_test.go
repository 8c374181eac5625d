package tlsfiles

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"math/big"
	"net"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestOldDevicesGetInWhereTheyAreLet(t *testing.T) {
	a := tlstest.New(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	a.Write("old.pem", "CERTIFICATE", der)
	a.Write("old.key", "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key))
	for _, let := range []bool{false, true} {
		conf, err := Files{Cert: a.Path("old.pem"), Key: a.Path("old.key"), RSAKeyExchange: let}.Config(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for name, suites := range map[string][]uint16{"old": {tls.TLS_RSA_WITH_AES_128_CBC_SHA}, "usual": nil} {
			ours, theirs := net.Pipe()
			go func() {
				_ = tls.Server(ours, conf).Handshake() // the client says what became of it
				_ = ours.Close()
			}()
			client := tls.Client(theirs, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: suites})
			err := client.Handshake()
			if want := let || name == "usual"; (err == nil) != want {
				t.Errorf("%s device, let in: %v: %v", name, let, err)
			}
			if suite := tls.CipherSuiteName(client.ConnectionState().CipherSuite); err == nil && name == "usual" && suite[:9] != "TLS_ECDHE" {
				t.Errorf("a usual device speaks %s", suite)
			}
			_ = theirs.Close()
		}
	}
}
