package notify

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"mime/quotedprintable"
	"net"
	"net/smtp"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// sendMail counts a message as delivered if any recipient is accepted. If only is set, it lists the addresses to use.
func (r *receiver) sendMail(ctx context.Context, text []byte, only string) (outcome, error) {
	conn, err := tcp.Dial(ctx, &net.Dialer{Timeout: sendTimeout}, r.Server)
	if err != nil {
		return outcome{}, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(envelopeTimeout)) // it fails only if the connection is closed
	c, err := r.startSession(ctx, conn)
	if err != nil {
		return outcome{}, err
	}
	if err := c.Mail(r.from.Address); err != nil {
		return outcome{}, smtpError("sender "+r.from.Address, err)
	}
	accepted, deferred, refused := r.addRecipients(c, only)
	if accepted == 0 {
		return outcome{delivered: refused == nil}, refused // nil if the deferred recipients have been removed
	}
	_ = conn.SetDeadline(time.Time{})
	response, err := sendData(c.Text, text)
	if err != nil {
		return outcome{clientError: permanent(err)}, smtpError("send message", err)
	}
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_ = c.Quit() // the server has accepted the message
	if refused != nil {
		response = refused.Error() + "; other recipients: " + response
	}
	return outcome{delivered: true, partial: refused != nil, deferred: deferred, response: response}, nil
}

func (r *receiver) addRecipients(c *smtp.Client, only string) (accepted int, deferred []string, refused error) {
	for _, to := range r.to {
		if only != "" && !slices.Contains(strings.Split(only, "\n"), to.Address) {
			continue
		}
		err := c.Rcpt(to.Address)
		if err == nil {
			accepted++
			continue
		}
		refused = errors.Join(refused, smtpError("recipient "+to.Address, err))
		if !permanent(err) {
			deferred = append(deferred, to.Address)
		}
	}
	return accepted, deferred, refused
}

func permanent(err error) bool {
	var reply *textproto.Error
	return errors.As(err, &reply) && reply.Code >= 500
}

// helloName returns a fully qualified host name, or else an address literal, as RFC 5321 4.1.4 requires.
func helloName(hostname string, local net.Addr) string {
	addr, ok := local.(*net.TCPAddr)
	switch {
	case !ok, strings.Contains(hostname, ".") && net.ParseIP(hostname) == nil:
		return hostname
	case addr.IP.To4() != nil:
		return "[" + addr.IP.String() + "]"
	}
	return "[IPv6:" + addr.IP.String() + "]"
}

func smtpError(step string, err error) error {
	if reply := (*textproto.Error)(nil); errors.As(err, &reply) {
		return fmt.Errorf("%s: %d %s", step, reply.Code, reply.Msg)
	}
	return fmt.Errorf("%s: %w", step, err)
}

// startSession never falls back to plain text.
func (r *receiver) startSession(ctx context.Context, conn net.Conn) (*smtp.Client, error) {
	host, _, _ := net.SplitHostPort(r.Server)
	config := &tls.Config{ServerName: host, RootCAs: r.roots}
	if r.TLS == tlsImplicit {
		conn = tls.Client(conn, config)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, smtpError("read greeting with tls="+r.TLS, err)
	}
	self, _ := os.Hostname() // without it, the address is used
	if err := c.Hello(helloName(self, conn.LocalAddr())); err != nil {
		return nil, smtpError("EHLO", err)
	}
	if r.TLS == tlsStart {
		if ok, _ := c.Extension("STARTTLS"); !ok {
			return nil, errors.New("the server does not offer STARTTLS: set tls to none to send without encryption")
		}
		if err := c.StartTLS(config); err != nil {
			return nil, smtpError("STARTTLS", err)
		}
	}
	if r.tokens != nil {
		return c, r.tokens.authenticate(ctx, c, r.Username)
	}
	if r.Username != "" {
		if err := c.Auth(&passwordAuth{username: r.Username, password: r.Password}); err != nil {
			return nil, smtpError("authenticate", err)
		}
	}
	return c, nil
}

// sendData replaces smtp.Client.Data, which discards the response with the server's queue id.
func sendData(c *textproto.Conn, text []byte) (string, error) {
	if err := c.PrintfLine("DATA"); err != nil {
		return "", err
	}
	if _, _, err := c.ReadResponse(354); err != nil {
		return "", err
	}
	w := c.DotWriter()
	_, err := w.Write(text)
	if err := errors.Join(err, w.Close()); err != nil {
		return "", err
	}
	code, response, err := c.ReadResponse(250)
	return fmt.Sprintf("%d %s", code, response), err
}

// passwordAuth uses PLAIN, or LOGIN with servers such as Exchange that lack it.
type passwordAuth struct {
	username, password string
	replies            []string // remaining ones of LOGIN
}

// Start implements smtp.Auth.
func (a *passwordAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	switch {
	case slices.Contains(server.Auth, "PLAIN"):
		return "PLAIN", []byte("\x00" + a.username + "\x00" + a.password), nil
	case slices.Contains(server.Auth, "LOGIN"):
		a.replies = []string{a.username, a.password}
		return "LOGIN", nil, nil
	}
	return "", nil, fmt.Errorf("the server offers the mechanisms %v, but PLAIN or LOGIN is required", server.Auth)
}

// Next implements smtp.Auth.
func (a *passwordAuth) Next(_ []byte, more bool) (reply []byte, _ error) {
	if !more {
		return nil, nil
	}
	if len(a.replies) == 0 {
		return nil, errors.New("unexpected challenge")
	}
	reply, a.replies = []byte(a.replies[0]), a.replies[1:]
	return reply, nil
}

func (r *receiver) mailText(m *message, now time.Time) []byte {
	to := make([]string, len(r.to))
	for i, address := range r.to {
		to[i] = address.String()
	}
	domain := r.from.Address[strings.LastIndexByte(r.from.Address, '@')+1:]
	var b bytes.Buffer
	fmt.Fprintf(&b, "From: %s\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%s@%s>\r\n",
		r.from, strings.Join(to, ",\r\n "), encodeHeader(m.Title), now.Format(time.RFC1123Z), rand.Text(), domain)
	b.WriteString("Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	body := quotedprintable.NewWriter(&b)
	fmt.Fprintf(body, "%s\nSent by Sluice to the receiver %s. Acknowledge an alert with: sluice alert ack ID\n", m.Text, m.Receiver)
	_ = body.Close() // a buffer does not fail
	return b.Bytes()
}

// encodeHeader applies RFC 2047. Unlike package mime, it also encodes ASCII that a reader would decode.
func encodeHeader(text string) string {
	if !strings.Contains(text, "=?") && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return text
	}
	const wordBytesMax = 39 // keeps a line within 76 characters
	var words []string
	for text != "" {
		n := min(len(text), wordBytesMax)
		for n < len(text) && n > wordBytesMax-utf8.UTFMax && !utf8.RuneStart(text[n]) {
			n--
		}
		words, text = append(words, "=?utf-8?b?"+base64.StdEncoding.EncodeToString([]byte(text[:n]))+"?="), text[n:]
	}
	return strings.Join(words, "\r\n ")
}
