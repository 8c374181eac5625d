package identity

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
)

func TestAnyDamageFallsBackToTheCopy(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	pair, ca := newServer(t)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	must(err)
	want := Identity{Site: "plant", Addresses: []string{"a.example:443"}, CA: ca, Certificate: encodePEM("CERTIFICATE", pair.Certificate[0]), Key: encodePEM("PRIVATE KEY", key)}
	dir := t.TempDir()
	must(want.Save(dir))
	path := filepath.Join(dir, files[0])
	data, err := os.ReadFile(path)
	must(err)
	for i := 0; i < len(data); i += 5 {
		data[i] ^= 1
		must(os.WriteFile(path, data, 0o600))
		data[i] ^= 1
		got, err := Load(dir)
		if must(err); got.Site != want.Site || got.Addresses[0] != want.Addresses[0] || got.CA != want.CA || got.Certificate != want.Certificate {
			t.Fatalf("byte %d: got %+v", i, got)
		}
	}
}
