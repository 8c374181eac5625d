package tlsfiles

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestRenewedCertificateIsServedWithoutARestart(t *testing.T) {
	a := tlstest.New(t)
	a.Issue("broker", 2, "")
	r := &reloader{files: Files{Cert: a.Path("broker.pem"), Key: a.Path("broker.key")}, logger: slog.New(slog.DiscardHandler)}
	var err error
	if r.stamp, err = r.stat(); err != nil {
		t.Fatal(err)
	}
	if r.config, err = r.files.load(r.logger); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	serial := func() int64 { return r.current(now).Certificates[0].Leaf.SerialNumber.Int64() }
	later := func() { now = now.Add(ReloadInterval) }
	a.Issue("broker", 77, "")
	touch(t, a.Path("broker.pem"))
	later()
	if got := serial(); got != 77 {
		t.Fatalf("serial %d after the renewal, want 77", got)
	}
	a.Write("broker.pem", "GARBAGE", []byte("x"))
	later()
	if got := serial(); got != 77 {
		t.Fatalf("serial %d after the file broke, want the old certificate in force", got)
	}
	a.Issue("broker", 78, "")
	touch(t, a.Path("broker.pem"))
	later()
	if got := serial(); got != 78 {
		t.Fatalf("serial %d after the repair, want 78", got)
	}
}

// touch makes sure that the file looks changed whatever the clock's grain.
func touch(t testing.TB, path string) {
	t.Helper()
	at := time.Now().Add(time.Duration(time.Now().UnixNano()%1e6+1) * time.Second)
	if err := os.Chtimes(path, at, at); err != nil {
		t.Fatal(err)
	}
}

func TestUnusableTLSFilesAreNamed(t *testing.T) {
	a := tlstest.New(t)
	a.Issue("broker", 2, "")
	a.Write("empty.pem", "NOTHING", nil)
	for name, f := range map[string]Files{
		"absent.pem":  {Cert: a.Path("absent.pem"), Key: a.Path("broker.key")},
		"ca.pem":      {Cert: a.Path("ca.pem"), Key: a.Path("broker.key")},
		"empty.pem":   {Cert: a.Path("broker.pem"), Key: a.Path("broker.key"), ClientCA: a.Path("empty.pem"), ClientAuth: ClientAuthRequired},
		"\"perhaps\"": {Cert: a.Path("broker.pem"), Key: a.Path("broker.key"), ClientAuth: "perhaps"},
	} {
		if _, err := f.Config(slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v, want an error that names it", name, err)
		}
	}
}
