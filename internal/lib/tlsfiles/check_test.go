package tlsfiles

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestCertificatesBetweenOwnerAndAuthorityAreFollowed(t *testing.T) {
	root := tlstest.New(t)
	between := root.Under("between")
	between.Issue("n0", 3, "")
	files := Files{Cert: between.Path("n0.pem"), Key: between.Path("n0.key"), ClientCA: root.Path("ca.pem")}
	use := Use{Client: true, Hosts: []string{"n0"}}
	if p := files.Check(time.Now(), use); len(p) != 1 || p[0].Setting != "client_ca" || !strings.Contains(p[0].Text, "append the intermediate certificates") {
		t.Errorf("without the one between them: %v", p)
	}
	owner, err := os.ReadFile(files.Cert)
	if err != nil {
		t.Fatal(err)
	}
	above, err := os.ReadFile(between.Path("ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(files.Cert, slices.Concat(owner, above), 0o600); err != nil {
		t.Fatal(err)
	}
	if p := files.Check(time.Now(), use); len(p) != 0 {
		t.Errorf("a whole chain: %v", p)
	}
	files.ClientCA = tlstest.New(t).Path("ca.pem")
	if p := files.Check(time.Now(), use); len(p) != 1 || p[0].Setting != "client_ca" {
		t.Errorf("another authority: %v", p)
	}
	if p := files.Check(time.Now().Add(2*time.Hour), Use{}); len(p) != 1 || !strings.Contains(p[0].Text, "expired at") {
		t.Errorf("two hours later: %v", p)
	}
}
