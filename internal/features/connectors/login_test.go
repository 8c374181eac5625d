package connectors

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/twmb/franz-go/pkg/kfake"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestKafkaWithMTLSAndSASL(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	cert, key := selfSigned(t)
	pair, _ := tls.X509KeyPair([]byte(cert), []byte(key))
	pool := x509.NewCertPool()
	pool.AddCert(pair.Leaf)
	opts := []kfake.Opt{kfake.EnableSASL(), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert})}
	for mechanism := range passwordMechanisms {
		opts = append(opts, kfake.Superuser(strings.ToUpper(mechanism), mechanism, "SECRET"))
	}
	_, cfg := startKafka(t, opts...)
	cfg.CA, cfg.Cert, cfg.Key, cfg.SASL, cfg.User, cfg.Password = cert, cert, key, "plain", "plain", "SECRET"
	for name, c := range map[string]struct {
		change func(*v1.ConnectorConfig)
		want   string
	}{
		"plain":          {func(*v1.ConnectorConfig) {}, ""},
		"scram-sha-256":  {func(c *v1.ConnectorConfig) { c.SASL, c.User = "scram-sha-256", "scram-sha-256" }, ""},
		"scram-sha-512":  {func(c *v1.ConnectorConfig) { c.SASL, c.User = "scram-sha-512", "scram-sha-512" }, ""},
		"wrong password": {func(c *v1.ConnectorConfig) { c.Password = "SECRET2" }, "connect to Kafka"},
		"no TLS":         {func(c *v1.ConnectorConfig) { c.CA, c.Cert, c.Key = "", "", "" }, "connect to Kafka"},
		"unknown CA":     {func(c *v1.ConnectorConfig) { c.CA = "" }, "unknown authority"},
		"missing topic":  {func(c *v1.ConnectorConfig) { c.Topic = "typo" }, "look up topic typo"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &definition{ConnectorConfig: cfg}
			c.change(&d.ConnectorConfig)
			client, err := dialKafka(t.Context(), d)
			if err == nil {
				client.Close()
			}
			t.Log(err)
			if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "SECRET")) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestNATSLogins(t *testing.T) {
	t.Parallel()
	cert, key := selfSigned(t)
	file := filepath.Join(t.TempDir(), "server.pem")
	if err := os.WriteFile(file, []byte(cert+key), 0o600); err != nil {
		t.Fatal(err)
	}
	operator, credentials := natsOperator(t)
	for name, c := range map[string]struct {
		server string
		login  v1.ConnectorConfig
		admin  []nats.Option
	}{
		"token":       {"authorization {token: SECRET}", v1.ConnectorConfig{Token: "SECRET"}, []nats.Option{nats.Token("SECRET")}},
		"credentials": {operator, v1.ConnectorConfig{Credentials: credentials}, []nats.Option{nats.UserCredentialBytes([]byte(credentials))}},
		"password and mTLS": {
			fmt.Sprintf("authorization {user: u, password: SECRET}\ntls {cert_file: %[1]q, key_file: %[1]q, ca_file: %[1]q, verify: true, timeout: 60}", file),
			v1.ConnectorConfig{User: "u", Password: "SECRET", CA: cert, Cert: cert, Key: key},
			[]nats.Option{nats.UserInfo("u", "SECRET"), nats.RootCAs(file), nats.ClientCert(file, file)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, n := natstest.Start(t, c.server), startNode(t)
			cfg := c.login
			cfg.Type, cfg.Servers, cfg.Stream = v1.ConnectorNATS, []string{server.Addr}, "PLANT"
			anonymous := cfg
			anonymous.User, anonymous.Password, anonymous.Token, anonymous.Credentials = "", "", "", ""
			n.set(v1.ConnectorSource, anonymous)
			n.awaitError("Authorization Violation")
			n.set(v1.ConnectorSource, cfg)
			n.awaitError("stream not found")
			createStream(t, server.JetStream(c.admin...))
			n.await("the source runs", func(s v1.ConnectorStatus) bool { return s.State == v1.ConnectorRunning })
		})
	}
}

// natsOperator returns the configuration of a server with JWT authentication, and the credentials file of a user.
func natsOperator(t *testing.T) (config, credentials string) {
	operator, _ := nkeys.CreateOperator(nkeys.AlgEd25519)
	system, _ := nkeys.CreateAccount(nkeys.AlgEd25519)
	account, _ := nkeys.CreateAccount(nkeys.AlgEd25519)
	user, _ := nkeys.CreateUser(nkeys.AlgEd25519)
	public := func(k nkeys.KeyPair) string { s, _ := k.PublicKey(); return s }
	issue := func(issuer, subject nkeys.KeyPair, claims string) string {
		encode := base64.RawURLEncoding.EncodeToString
		body, _ := json.Marshal(map[string]any{"iss": public(issuer), "sub": public(subject), "nats": json.RawMessage(`{"version":2,` + claims + "}")})
		text := encode([]byte(`{"typ":"JWT","alg":"ed25519-nkey"}`)) + "." + encode(body)
		signature, err := issuer.Sign([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return text + "." + encode(signature)
	}
	const unlimited = `"subs":-1,"data":-1,"payload":-1`
	config = fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload {%[2]s: %[3]q, %[4]s: %[5]q}",
		issue(operator, operator, `"type":"operator"`), public(system), issue(operator, system, `"type":"account","limits":{"conn":-1,`+unlimited+"}"),
		public(account), issue(operator, account, `"type":"account","limits":{"conn":-1,"disk_storage":-1,"streams":-1,"consumer":-1,`+unlimited+"}"))
	seed, _ := user.Seed()
	return config, fmt.Sprintf("-----BEGIN NATS USER JWT-----\n%s\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n%s\n------END USER NKEY SEED------\n",
		issue(account, user, `"type":"user",`+unlimited), seed)
}
