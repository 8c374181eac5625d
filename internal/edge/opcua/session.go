package opcua

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

const (
	// sessionTimeout is the longest outage without loss. It is short because a controller has few sessions, and one that is
	// abandoned by a power cut stays occupied for this long.
	sessionTimeout = 2 * time.Minute
	closeTimeout   = 2 * time.Second // delays the agent's shutdown if the link is dead
	nonceBytes     = 32
)

// session is the state on the server that outlives a connection.
type session struct {
	token        *ua.NodeID
	nonce        []byte // the server's latest
	subscription *subscription
}

func createSession(ctx context.Context, ch *channel, url string, id identity) (*session, error) {
	nonce := make([]byte, nonceBytes)
	_, _ = rand.Read(nonce) // never fails
	res, err := call[*ua.CreateSessionResponse](ctx, ch, &ua.CreateSessionRequest{
		ClientDescription: &ua.ApplicationDescription{
			ApplicationURI: id.uri, ProductURI: productURI, ApplicationName: ua.NewLocalizedText(applicationName), ApplicationType: ua.ApplicationTypeClient,
		},
		EndpointURL: url, SessionName: applicationName, ClientNonce: nonce, ClientCertificate: id.certificate,
		RequestedSessionTimeout: milliseconds(sessionTimeout), MaxResponseMessageSize: messageBytesMax,
	})
	if err != nil {
		return nil, err
	}
	// The signature must be by the verified certificate, not by the one in this response.
	if err := ch.VerifySessionSignature(ch.endpoint.certificate, nonce, res.ServerSignature.Signature); err != nil {
		return nil, fmt.Errorf("verify the server's signature: %w", err)
	}
	return &session{token: res.AuthenticationToken, nonce: res.ServerNonce}, nil
}

// activate logs in, and binds the session to the channel.
func (s *session) activate(ctx context.Context, ch *channel, cfg Config) error {
	ch.token = s.token
	e := ch.endpoint
	signature, algorithm, err := ch.NewSessionSignature(slices.Clip(e.certificate), s.nonce)
	if err != nil {
		return fmt.Errorf("sign the session: %w", err)
	}
	var user any = &ua.AnonymousIdentityToken{PolicyID: e.tokenID}
	if cfg.Username != "" {
		password, encryption, err := ch.EncryptUserPassword(e.tokenPolicy, cfg.Password, e.certificate, s.nonce)
		if err != nil {
			return fmt.Errorf("encrypt the password: %w", err)
		}
		user = &ua.UserNameIdentityToken{PolicyID: e.tokenID, UserName: cfg.Username, Password: password, EncryptionAlgorithm: encryption}
	}
	res, err := call[*ua.ActivateSessionResponse](ctx, ch, &ua.ActivateSessionRequest{
		ClientSignature:   &ua.SignatureData{Algorithm: algorithm, Signature: signature},
		UserIdentityToken: ua.NewExtensionObject(user), UserTokenSignature: &ua.SignatureData{},
	})
	if err == nil {
		s.nonce = res.ServerNonce
	}
	return err
}

// closeSession releases the channel's session, even if ctx has ended.
func closeSession(ctx context.Context, ch *channel) {
	req := &ua.CloseSessionRequest{DeleteSubscriptions: true}
	_, _ = callWithin[*ua.CloseSessionResponse](context.WithoutCancel(ctx), ch, req, closeTimeout) // otherwise it expires
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
