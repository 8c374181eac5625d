package connectorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// startTimeout covers a failed attempt to connect, and a failover.
const startTimeout = 30 * time.Second

type setFlags struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the connector."`

	Kafka  []string `placeholder:"HOST:PORT" help:"Kafka bootstrap brokers."`
	Topic  string   `help:"Kafka topic. It must exist."`
	NATS   []string `name:"nats" placeholder:"HOST:PORT" help:"NATS servers."`
	Stream string   `help:"JetStream stream. It must exist."`
	Domain string   `name:"nats-domain" help:"JetStream domain of the stream, such as that of a leaf node."`
	From   string   `default:"earliest" help:"Where a new connector starts: earliest, now or, for a source, a time such as -1h."`

	TLS           bool   `name:"tls" help:"Connect with TLS. Implied by --tls-ca and --tls-cert."`
	TLSCA         string `name:"tls-ca" placeholder:"FILE" help:"CA certificates to trust instead of the system's."`
	TLSCert       string `name:"tls-cert" placeholder:"FILE" help:"Client certificate for mTLS."`
	TLSKey        string `name:"tls-key" placeholder:"FILE" help:"Private key of the client certificate."`
	SASL          string `name:"sasl" placeholder:"MECHANISM" help:"Kafka SASL mechanism: plain, scram-sha-256, scram-sha-512, oauthbearer or aws-msk-iam."`
	User          string `help:"User name, OAuth client ID or AWS access key ID."`
	PasswordFile  string `placeholder:"FILE" help:"File with the user's password or secret, or - for standard input."`
	NATSTokenFile string `name:"nats-token-file" xor:"connector-token" placeholder:"FILE" help:"File with a NATS token."`
	NATSCreds     string `name:"nats-creds" placeholder:"FILE" help:"NATS credentials file (JWT and NKey seed)."`

	SASLTokenFile  string            `name:"sasl-token-file" xor:"connector-token" placeholder:"FILE" help:"File with an OAuth bearer token or AWS session token."`
	OAuthURL       string            `name:"oauth-url" placeholder:"URL" help:"OAuth token endpoint for the client credentials grant."`
	OAuthScope     string            `name:"oauth-scope" placeholder:"SCOPES" help:"OAuth scopes, separated by spaces."`
	OAuthExtension map[string]string `name:"oauth-extension" placeholder:"KEY=VALUE" help:"SASL extension for oauthbearer. Can be repeated."`

	NoWait bool `help:"Do not wait until the connector is running."`

	mqtt []string // the brokers of a source
}

func (f *setFlags) config() (v1.ConnectorConfig, error) {
	cfg := v1.ConnectorConfig{
		Type: v1.ConnectorKafka, Servers: f.Kafka, Topic: f.Topic, Stream: f.Stream, Domain: f.Domain, From: f.From,
		TLS: f.TLS, SASL: strings.ReplaceAll(strings.ToLower(f.SASL), "_", "-"), User: f.User,
		OAuthURL: f.OAuthURL, OAuthScope: f.OAuthScope, OAuthExtensions: f.OAuthExtension,
	}
	if min(len(f.Kafka), 1)+min(len(f.NATS), 1)+min(len(f.mqtt), 1) != 1 {
		return cfg, errors.New("give either --kafka or --nats or, for a source, --mqtt")
	}
	if len(f.mqtt) > 0 {
		cfg.Type = v1.ConnectorMQTT
		cfg.Servers = f.mqtt
	}
	if len(f.NATS) > 0 {
		cfg.Type, cfg.Servers = v1.ConnectorNATS, f.NATS
	}
	if f.From != "earliest" && f.From != "now" {
		if len(f.mqtt) > 0 {
			return cfg, errors.New("--from does not apply to MQTT: a broker keeps no history")
		}
		t, err := flagvalue.Time("from", f.From, time.Now())
		if err != nil {
			return cfg, err
		}
		cfg.From = t.UTC().Format(time.RFC3339Nano)
	}
	for field, path := range map[*string]string{
		&cfg.CA: f.TLSCA, &cfg.Cert: f.TLSCert, &cfg.Key: f.TLSKey, &cfg.Password: f.PasswordFile,
		&cfg.Token: cmp.Or(f.NATSTokenFile, f.SASLTokenFile), &cfg.Credentials: f.NATSCreds,
	} {
		if path == "" {
			continue
		}
		text, err := flagvalue.ReadText(path)
		if err != nil {
			return cfg, err
		}
		if strings.TrimSpace(text) == "" {
			return cfg, fmt.Errorf("%s is empty", path)
		}
		*field = text
	}
	cfg.Password, cfg.Token = strings.TrimRight(cfg.Password, "\r\n"), strings.TrimRight(cfg.Token, "\r\n")
	return cfg, nil
}

// set saves a connector after complete has added the flags of its direction.
func (f *setFlags) set(ctx context.Context, d v1.ConnectorDirection, complete func(*v1.ConnectorConfig)) error {
	cfg, err := f.config()
	if err != nil {
		return err
	}
	complete(&cfg)
	return f.With(func(cl *client.Client) error {
		c, err := cl.PutConnector(ctx, d, f.Name, cfg)
		if err != nil {
			return err
		}
		if d == v1.ConnectorSink {
			connect.WarnOfFeedHistory(ctx, cl, f.From)
		}
		for deadline := time.Now().Add(startTimeout); !f.NoWait && c.State == v1.ConnectorStarting && time.Now().Before(deadline); {
			if err := retry.Sleep(ctx, 250*time.Millisecond); err != nil {
				return err
			}
			list, err := cl.Connectors(ctx, d)
			if err != nil {
				return fmt.Errorf("%s %s is saved, but its state is unknown: %w", d, f.Name, err)
			}
			if i := slices.IndexFunc(list, func(c v1.Connector) bool { return c.Name == f.Name }); i >= 0 {
				c = list[i]
			}
		}
		printNotice(d, &c)
		if c.State == v1.ConnectorFailing {
			return fmt.Errorf("%s %s is saved and keeps retrying, but fails: %s", d, f.Name, c.LastError)
		}
		fmt.Fprintf(output.Stdout, "%s %s is %s\n", d, f.Name, c.State)
		return nil
	})
}
