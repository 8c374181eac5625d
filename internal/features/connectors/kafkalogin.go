package connectors

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/sluice-iot/sluice/store/bucket"
)

const (
	saslOAuth = "oauthbearer"
	saslIAM   = "aws-msk-iam"
)

var passwordMechanisms = map[string]func(user, password string) sasl.Mechanism{
	"plain":         func(u, p string) sasl.Mechanism { return plain.Auth{User: u, Pass: p}.AsMechanism() },
	"scram-sha-256": func(u, p string) sasl.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha256Mechanism() },
	"scram-sha-512": func(u, p string) sasl.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha512Mechanism() },
}

func (d *definition) validateSASL(p *problems) {
	switch d.SASL {
	case saslOAuth:
		p.check((d.Token == "") != (d.OAuthURL == ""), "oauthbearer needs either token or oauth_url")
		p.check((d.User == "") == (d.OAuthURL == ""), "oauth_url and user must be given together")
		p.check(d.OAuthURL == "" || validTokenURL(d.OAuthURL), "oauth_url must be an https URL without credentials, or http on a loopback address")
	case saslIAM:
		p.check(d.Token == "" || d.User != "", "a session token needs user and password")
		p.check(d.User != "" || d.TLS || d.CA+d.Cert != "", "aws-msk-iam with the node's credentials needs tls")
	default:
		p.check(d.Token == "", "token applies only to NATS, oauthbearer and aws-msk-iam")
		p.check((d.SASL == "") == (d.User == ""), "sasl and user must be given together")
		p.check(d.SASL == "" || passwordMechanisms[d.SASL] != nil,
			"sasl %.40q must be plain, scram-sha-256, scram-sha-512, oauthbearer or aws-msk-iam", d.SASL)
	}
}

func validTokenURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Hostname() == "" {
		return false
	}
	local := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	return u.Scheme == "https" || u.Scheme == "http" && local
}

// saslMechanism renews temporary credentials until ctx ends.
func (d *definition) saslMechanism(ctx context.Context) sasl.Mechanism {
	switch d.SASL {
	case saslOAuth:
		return d.oauthMechanism(ctx)
	case saslIAM:
		return d.iamMechanism()
	}
	return passwordMechanisms[d.SASL](d.User, d.Password)
}

func (d *definition) oauthMechanism(ctx context.Context) sasl.Mechanism {
	if d.OAuthURL == "" {
		return oauth.Auth{Token: d.Token, Extensions: d.OAuthExtensions}.AsMechanism()
	}
	grant := clientcredentials.Config{ClientID: d.User, ClientSecret: d.Password, TokenURL: d.OAuthURL, Scopes: strings.Fields(d.OAuthScope)}
	tokens := grant.TokenSource(context.WithValue(ctx, oauth2.HTTPClient, credentialsClient(d.CA)))
	return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		token, err := tokens.Token()
		if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the body, which may repeat the secret
			return oauth.Auth{}, fmt.Errorf("get an OAuth token: status %d %.40s", refusal.Response.StatusCode, refusal.ErrorCode)
		}
		if err != nil {
			return oauth.Auth{}, fmt.Errorf("get an OAuth token: %w", err)
		}
		return oauth.Auth{Token: token.AccessToken, Extensions: d.OAuthExtensions}, nil
	})
}

func (d *definition) iamMechanism() sasl.Mechanism {
	if d.User != "" {
		return aws.Auth{AccessKey: d.User, SecretKey: d.Password, SessionToken: d.Token}.AsManagedStreamingIAMMechanism()
	}
	keys := bucket.DefaultCredentials()
	return aws.ManagedStreamingIAM(func(ctx context.Context) (aws.Auth, error) {
		v, err := keys.GetWithContext(&credentials.CredContext{Context: ctx})
		return aws.Auth{AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken}, err
	})
}

// credentialsClient trusts ca in addition to the system's authorities. It follows no redirect, which could take a secret
// to another host.
func credentialsClient(ca string) *http.Client {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM([]byte(ca))
	return &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}},
		Timeout:       requestTimeout / 2,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
