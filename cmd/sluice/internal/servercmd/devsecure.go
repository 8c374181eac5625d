package servercmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// These are registered in a secure local cluster, one with a certificate, one with a token.
const (
	firstDevice  = "d1"
	secondDevice = "d2"
)

// secretsLife is that of the certificate and the tokens.
const secretsLife = 365 * 24 * time.Hour

// ownTopics is the policy of a secure local cluster: it gives the dashboard a right, and with any policy a device has
// its own topics alone.
const ownTopics = `rules:
  - for: {identity: dashboard}
    allow: subscribe
    topics: devices/#
`

// secureFiles are what the user of a secure local cluster connects with.
type secureFiles struct{ dir string }

func (f secureFiles) token() string  { return filepath.Join(f.dir, "token") }
func (f secureFiles) header() string { return filepath.Join(f.dir, "token.header") } // for curl, whose arguments others see
func (f secureFiles) cert() string   { return filepath.Join(f.dir, firstDevice+".pem") }
func (f secureFiles) key() string    { return filepath.Join(f.dir, firstDevice+".key") }
func (f secureFiles) second() string { return filepath.Join(f.dir, secondDevice+".token") }

// close makes a token and two devices in a new cluster, and lets nobody else in.
func (f secureFiles) close(ctx context.Context, cl *devcluster.Cluster) error {
	if e, err := (tlsfiles.Files{Cert: f.cert()}).Expiry(); err == nil && e.Warning(time.Now()) == "" {
		return nil // it is continued
	}
	c, err := cl.Nodes()[0].Client()
	if err != nil {
		return err
	}
	defer c.Close()
	tokens, err := c.Tokens(ctx)
	if err != nil {
		return fmt.Errorf("list the tokens: %w", err)
	}
	if slices.ContainsFunc(tokens, func(t v1.Token) bool { return t.Name == "dev" }) { // of a start that was cut
		if err := c.RevokeToken(ctx, "dev"); err != nil {
			return fmt.Errorf("revoke the old token: %w", err)
		}
	}
	token, err := c.CreateToken(ctx, v1.TokenRequest{Name: "dev", Role: rbac.Admin, Expires: secretsLife.String()})
	if err != nil {
		return fmt.Errorf("create token: %w", err)
	}
	authority, err := cl.Authority()
	if err != nil {
		return err
	}
	cert, key, err := nodecert.IssueDevice(authority.Authority, firstDevice, secretsLife)
	if err != nil {
		return err
	}
	if _, err := c.SetDeviceLogins(ctx, "required", true); err != nil {
		return fmt.Errorf("enable device authentication: %w", err)
	}
	if err := c.PutPolicy(ctx, "dashboard", []byte(ownTopics)); err != nil {
		return fmt.Errorf("store policy: %w", err)
	}
	const note = "sluice dev --secure"
	done, err := c.Register(ctx, []v1.Registration{{Device: firstDevice, Certificate: string(cert), Note: note}, {Device: secondDevice, Token: true, Note: note}})
	if err != nil {
		return fmt.Errorf("register devices: %w", err)
	}
	for _, d := range done {
		if d.Error != "" {
			return fmt.Errorf("register %s: %s", d.Device, d.Error)
		}
	}
	for _, file := range []struct {
		path string
		text []byte
	}{{f.token(), []byte(token.Secret + "\n")}, {f.header(), []byte("Authorization: Bearer " + token.Secret + "\n")}, {f.second(), []byte(done[1].Token + "\n")}, {f.key(), key}, {f.cert(), cert}} { // the last one says that all are there
		if err := os.WriteFile(file.path, file.text, 0o600); err != nil {
			return fmt.Errorf("write client credentials: %w", err)
		}
	}
	return nil
}

func (c *DevCmd) secureBanner(w io.Writer, cl *devcluster.Cluster) {
	first := cl.Nodes()[0]
	f := secureFiles{filepath.Dir(first.Data)}
	host, port, _ := strings.Cut(first.MQTT, ":")
	publish := func(device string) string {
		return quoted([]string{"-h", host, "-p", port, "-i", device, "-q", "1", "-t", "devices/" + device + "/telemetry", "-m", `{"sensors":{"temperature":21.5}}`})
	}
	content := func(file string) string { return `"$(cat ` + quoted([]string{file}) + `)"` }
	// A terminal that is gone ends us by a signal, not here.
	_, _ = fmt.Fprintf(w, `
with a certificate:
  %s %s
with a token:
  %s -P %s %s
read:
  %s
status:
  %s
for other commands, such as sluice device register, sluice token create and sluice policy set:
  export %s SLUICE_TOKEN=%s

All other clients are rejected. %s contains all secrets. Ctrl-C stops the cluster.

`,
		quoted([]string{"mosquitto_pub", "--cafile", first.CA, "--cert", f.cert(), "--key", f.key()}), publish(firstDevice),
		quoted([]string{"mosquitto_pub", "--cafile", first.CA, "-u", secondDevice}), content(f.second()), publish(secondDevice),
		quoted([]string{"curl", "-s", "--cacert", first.CA, "-H", "@" + f.header(), first.URL() + "/api/v1/devices/" + firstDevice + "/readings"}),
		quoted([]string{first.Cmd[0], "status", "--api", first.URL(), "--api-ca", first.CA, "--token-file", f.token()}),
		quoted([]string{"SLUICE_API=" + first.URL(), "SLUICE_API_CA=" + first.CA}), content(f.token()), c.Data)
}
