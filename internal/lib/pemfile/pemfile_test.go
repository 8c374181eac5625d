package pemfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func certificate(t testing.TB, name string, ca bool) string {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: ca, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	return block("CERTIFICATE", der)
}

func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func TestEveryBlockCountsOrIsNamed(t *testing.T) {
	a := certificate(t, "a", true)
	b := certificate(t, "b", true)
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(a + b)
	for name, c := range map[string]struct {
		text   string
		count  int
		unused string
	}{
		"plain":             {a + b, 2, ""},
		"comments":          {"subject=a\n" + a + "# b\n" + b + "end\n", 2, ""},
		"CRLF":              {strings.ReplaceAll(a+b, "\n", "\r\n"), 2, ""},
		"no final newline":  {strings.TrimSpace(a) + strings.TrimSpace(b), 2, ""},
		"byte order marks":  {"\ufeff" + strings.TrimSpace(a) + "\ufeff" + b, 2, ""},
		"UTF-16":            {utf16, 2, ""},
		"indented":          {strings.ReplaceAll(a+b, "\n", "\n  "), 2, ""},
		"with a key":        {a + block("EC PRIVATE KEY", []byte{1}), 1, ""},
		"truncated":         {a[:100] + "\n" + b, 1, "block 1 is damaged"},
		"invalid":           {a + block("CERTIFICATE", []byte{1}), 1, "block 2 is an invalid certificate"},
		"revocation list":   {a + block("X509 CRL", []byte{1}), 1, "sluice ca revoked"},
		"format of OpenSSL": {a + strings.ReplaceAll(b, "CERTIFICATE", "TRUSTED CERTIFICATE"), 1, "TRUSTED CERTIFICATE"},
	} {
		got, unused := Certificates([]byte(c.text))
		if len(got) != c.count || (len(unused) > 0) != (c.unused != "") || !strings.Contains(fmt.Sprint(errors.Join(unused...)), c.unused) {
			t.Errorf("%s: got %d certificates and %v, want %d and %q", name, len(got), unused, c.count, c.unused)
		}
	}
}

func TestLeafRefusesAFileWhoseDeviceIsAmbiguous(t *testing.T) {
	ca := certificate(t, "ca", true)
	lamp := certificate(t, "lamp", false)
	if got, err := Leaf([]byte(lamp + ca)); err != nil || got.Subject.CommonName != "lamp" {
		t.Errorf("a chain: got %v", err)
	}
	for name, text := range map[string]string{
		"CA first":     ca + lamp,
		"two devices":  lamp + certificate(t, "pump", false),
		"damaged leaf": strings.Replace(lamp, "M", "!", 1) + ca,
	} {
		if got, err := Leaf([]byte(text)); err == nil {
			t.Errorf("%s: accepted as %s", name, got.Subject)
		}
	}
}

func FuzzBlocks(f *testing.F) {
	f.Add([]byte(certificate(f, "a", true) + "-----BEGIN X-----\n-----END X-----"))
	f.Fuzz(func(t *testing.T, text []byte) {
		blocks, err := Blocks(text)
		if _, unused := Certificates(text); err != nil && (len(unused) == 0 || blocks != nil) {
			t.Errorf("%q is damaged, but no block is named", text)
		}
	})
}
