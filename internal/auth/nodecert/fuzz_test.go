package nodecert

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"net"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

// FuzzJoins: what a machine wants is read before it has proven anything.
func FuzzJoins(f *testing.F) {
	a, err := authority.New(time.Now())
	if err != nil {
		f.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		f.Fatal(err)
	}
	_, edit, err := Invite("n3", time.Hour, time.Now())
	if err != nil {
		f.Fatal(err)
	}
	invited, err := edit("")
	if err != nil {
		f.Fatal(err)
	}
	h := NewHost(Host{Logger: logger, Node: "n0", Life: time.Hour, Keeper: authority.NewKeeper(secret),
		Cluster: func(context.Context) Cluster { return Cluster{Secret: secret} },
		Change: func(_ context.Context, edit func(string) (string, error)) error {
			_, err := edit(invited)
			return err
		}})
	for _, r := range []joinRequest{{Node: "n3", Secret: "guessed", Request: request, Hosts: []string{"10.0.0.3"}}, {Node: "n4", Request: request}, {}} {
		text, err := json.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte(`{"node":["n3"],"request":"?"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var r joinRequest
		if json.NewDecoder(bytes.NewReader(text)).Decode(&r) != nil {
			return
		}
		if out, err := h.admit(t.Context(), a, &r, &net.TCPAddr{}); err == nil || out.Certificate != nil || out.Cluster.Secret != "" {
			t.Errorf("%q makes a node: %+v", text, out)
		}
	})
}
