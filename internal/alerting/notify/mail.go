package notify

import (
	"bytes"
	"cmp"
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
)

// sendMail counts a message as delivered if any recipient is accepted, because a retry would reach that one again.
func (r *receiver) sendMail(ctx context.Context, m *message, now time.Time) (outcome, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.Server)
	if err != nil {
		return outcome{}, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c, err := r.startSession(conn)
	if err != nil {
		return outcome{}, err
	}
	if err := c.Mail(r.from.Address); err != nil {
		return outcome{}, smtpError("sender "+r.from.Address, err)
	}
	var refused []error
	for _, to := range r.to {
		if err := c.Rcpt(to.Address); err != nil {
			refused = append(refused, smtpError("recipient "+to.Address, err))
		}
	}
	if len(refused) == len(r.to) {
		return outcome{}, errors.Join(refused...)
	}
	response, err := sendData(c.Text, r.mailText(m, now))
	if err != nil {
		return outcome{}, smtpError("send message", err)
	}
	_ = c.Quit() // the server has accepted the message
	if len(refused) > 0 {
		response = errors.Join(refused...).Error() + "; other recipients: " + response
	}
	return outcome{delivered: true, partial: len(refused) > 0, response: response}, nil
}

func smtpError(step string, err error) error {
	if reply := (*textproto.Error)(nil); errors.As(err, &reply) {
		return fmt.Errorf("%s: %d %s", step, reply.Code, reply.Msg)
	}
	return fmt.Errorf("%s: %w", step, err)
}

// startSession never falls back to plain text.
func (r *receiver) startSession(conn net.Conn) (*smtp.Client, error) {
	host, _, _ := net.SplitHostPort(r.Server)
	config := &tls.Config{ServerName: host, RootCAs: r.roots}
	if r.TLS == tlsImplicit {
		conn = tls.Client(conn, config)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, smtpError("read greeting with tls="+r.TLS, err)
	}
	self, _ := os.Hostname() // some relays refuse the default, localhost
	if err := c.Hello(cmp.Or(self, "localhost")); err != nil {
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
	fmt.Fprintf(body, "%s\nSent by Sluice to the receiver %s. Acknowledge an alert with: sluice anomalies ack ID\n", m.Text, m.Receiver)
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
