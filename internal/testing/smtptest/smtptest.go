// Package smtptest runs an SMTP server on loopback for tests. It refuses recipients whose address starts with "unknown".
// It defers the first recipient whose address starts with "greylisted".
package smtptest

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/http/httptest"
	"net/mail"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// Username is the only user of a server that has a password.
const Username = "sluice"

// Options configure a server.
type Options struct {
	TLS      string // starttls, tls or none
	Password string // "" accepts mail without authentication
	Login    bool   // offer the mechanism LOGIN instead of PLAIN
	OAuth    bool   // offer only XOAUTH2, with Password as the token
}

// Mail is a received message, decoded.
type Mail struct {
	To            []string // of the envelope
	Header        mail.Header
	Subject, Body string
}

// Server is a running server.
type Server struct {
	Addr string
	CA   string // PEM

	options    Options
	greylisted atomic.Bool
	mu         sync.Mutex
	mails      []Mail
}

// Start runs a server until the test ends.
func Start(t testing.TB, options Options) *Server {
	t.Helper()
	issuer := httptest.NewTLSServer(nil) // for its certificate of 127.0.0.1
	issuer.Close()
	config := &tls.Config{Certificates: issuer.TLS.Certificates}
	l, err := tcp.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Addr: l.Addr().String(), CA: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw})), options: options}
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &session{server: s}, nil }))
	server.Domain, server.MaxLineLength = "localhost", 1000
	switch options.TLS {
	case "tls":
		l = tls.NewListener(l, config)
	case "starttls":
		server.TLSConfig = config
	}
	go func() { _ = server.Serve(l) }() // until Close
	t.Cleanup(func() { _, _ = server.Close(), l.Close() })
	return s
}

// Mails returns the messages so far.
func (s *Server) Mails() []Mail {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mails)
}

type session struct {
	server        *Server
	authenticated bool
	to            []string
}

func (s *session) AuthMechanisms() []string {
	if s.server.options.OAuth {
		return []string{"XOAUTH2"}
	}
	if s.server.options.Login {
		return []string{sasl.Login}
	}
	return []string{sasl.Plain}
}

func (s *session) Auth(string) (sasl.Server, error) {
	check := func(_, username, password string) error {
		if s.authenticated = username == Username && password == s.server.options.Password; !s.authenticated {
			return smtp.ErrAuthFailed
		}
		return nil
	}
	if s.server.options.Login {
		return &login{check: check}, nil
	}
	if s.server.options.OAuth {
		return &xoauth2{check: check}, nil
	}
	return sasl.NewPlainServer(check), nil
}

// xoauth2 sends a challenge before it reports an error, as Gmail does.
type xoauth2 struct {
	check sasl.PlainAuthenticator
	err   error
}

func (x *xoauth2) Next(reply []byte) ([]byte, bool, error) {
	if x.err == nil {
		user, token, _ := strings.Cut(string(reply), "\x01auth=Bearer ")
		if x.err = x.check("", strings.TrimPrefix(user, "user="), strings.TrimSuffix(token, "\x01\x01")); x.err != nil {
			return []byte(`{"status":"401"}`), false, nil
		}
	}
	return nil, true, x.err
}

type login struct {
	check   sasl.PlainAuthenticator
	replies []string
}

func (l *login) Next(reply []byte) ([]byte, bool, error) {
	if reply != nil {
		l.replies = append(l.replies, string(reply))
	}
	if len(l.replies) < 2 {
		return []byte([]string{"Username:", "Password:"}[len(l.replies)]), false, nil
	}
	return nil, true, l.check("", l.replies[0], l.replies[1])
}

func (s *session) Mail(string, *smtp.MailOptions) error {
	if s.server.options.Password != "" && !s.authenticated {
		return smtp.ErrAuthRequired
	}
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasPrefix(to, "unknown") {
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "no such user"}
	}
	if strings.HasPrefix(to, "greylisted") && !s.server.greylisted.Swap(true) {
		return &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 7, 1}, Message: "try again later"}
	}
	s.to = append(s.to, to)
	return nil
}

func (s *session) Data(r io.Reader) error {
	raw, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	m, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		return err
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		return err
	}
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.server.mails = append(s.server.mails, Mail{s.to, m.Header, subject, string(body)})
	return nil
}

func (s *session) Reset()        { s.to = nil }
func (s *session) Logout() error { return nil }
