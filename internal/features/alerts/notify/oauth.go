package notify

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/smtp"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// tokenCache obtains access tokens with the client credentials grant of OAuth 2.0.
type tokenCache struct {
	config clientcredentials.Config
	client *http.Client
	token  atomic.Pointer[oauth2.Token]
}

func (r *receiver) usesOAuth() bool {
	return cmp.Or(r.OAuthTokenURL, r.OAuthClientID, r.OAuthClientSecret, r.OAuthScope) != ""
}

func (r *receiver) parseOAuth() error {
	endpoint, err := url.Parse(r.OAuthTokenURL)
	switch {
	case r.Username == "" || r.OAuthClientID == "" || r.OAuthClientSecret == "" || r.Password != "":
		return errors.New("XOAUTH2 needs username, oauth_token_url, oauth_client_id and oauth_client_secret, and no password")
	case err != nil || endpoint.Scheme != "https" || endpoint.Hostname() == "" || endpoint.User != nil:
		return errors.New("oauth_token_url is missing or invalid: use https://HOST/PATH")
	case r.TLS == tlsNone:
		return errors.New("XOAUTH2 requires encryption: set tls to starttls or tls")
	}
	r.tokens = &tokenCache{client: r.newClient(), config: clientcredentials.Config{
		ClientID: r.OAuthClientID, ClientSecret: r.OAuthClientSecret, TokenURL: r.OAuthTokenURL, Scopes: strings.Fields(r.OAuthScope),
	}}
	return nil
}

// authenticate discards a token that the server refuses, because it may have been revoked.
func (t *tokenCache) authenticate(ctx context.Context, c *smtp.Client, username string) (err error) {
	token := t.token.Load()
	if !token.Valid() {
		ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, t.client), sendTimeout)
		defer cancel()
		if token, err = t.config.Token(ctx); err != nil {
			return fmt.Errorf("get access token: %w", err)
		}
		t.token.Store(token)
	}
	response := "user=" + username + "\x01auth=Bearer " + token.AccessToken + "\x01\x01"
	if err := c.Auth(xoauth2(response)); err != nil {
		t.token.Store(nil)
		hide := strings.NewReplacer(token.AccessToken, "(hidden)", base64.StdEncoding.EncodeToString([]byte(response)), "(hidden)")
		return errors.New(hide.Replace(smtpError("authenticate", err).Error()))
	}
	return nil
}

// xoauth2 is the initial response of that mechanism.
type xoauth2 string

// Start implements smtp.Auth.
func (x xoauth2) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !slices.Contains(server.Auth, "XOAUTH2") {
		return "", nil, fmt.Errorf("the server offers the mechanisms %v, but not XOAUTH2", server.Auth)
	}
	return "XOAUTH2", []byte(x), nil
}

// Next implements smtp.Auth. A challenge describes an error, and the server reports it after an empty response.
func (xoauth2) Next(_ []byte, more bool) ([]byte, error) {
	if more {
		return []byte{}, nil
	}
	return nil, nil
}
