package webhook

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// Config says whom to ask.
type Config struct {
	URL       string // {name} in it stands for the authoriser that a client names
	PublicKey string // PEM file with the keys that sign tokens; "": signatures are not looked at
	TokenKey  string // name of the parameter that has the token
	PlainHTTP bool   // allows http to other machines
}

// Validate returns every problem.
func (c *Config) Validate() error {
	const marker = "x-name-x"
	u, err := url.Parse(strings.ReplaceAll(c.URL, "{name}", marker))
	switch {
	case err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http":
		return errors.New("url must be an https URL, such as https://auth.example.net/{name}")
	case u.Scheme == "http" && !c.PlainHTTP && !loopback(u.Hostname()):
		return errors.New("url must begin with https, or passwords could be read and responses forged in transit; set plain_http to override")
	case strings.Contains(u.User.String()+u.Host, marker):
		return errors.New("{name} must come after the host, because clients control its value")
	}
	if c.PublicKey != "" {
		_, err = readKeys(c.PublicKey)
	}
	return err
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func readKeys(path string) (out []*rsa.PublicKey, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("public_key: %w", err)
	}
	blocks, err := pemfile.Blocks(text)
	if err != nil {
		return nil, fmt.Errorf("public_key: %s: %w", path, err)
	}
	for _, block := range blocks {
		key, err := x509.ParsePKIXPublicKey(block.Bytes)
		if rsaKey, ok := key.(*rsa.PublicKey); ok {
			out = append(out, rsaKey)
		} else {
			return nil, fmt.Errorf("public_key: %s contains a block that is not an RSA public key: create one with openssl rsa -pubout: %w", path, errors.Join(err))
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("public_key: %s contains no PEM public key", path)
	}
	return out, nil
}

const (
	askMax         = 5 * time.Second // AWS gives a function as long
	atOnce         = 64              // requests under way
	answerBytesMax = 256 << 10
)

// Function is the one that is asked.
type Function struct {
	cfg    Config
	keys   []*rsa.PublicKey
	client *http.Client
	gate   *slowdown.Gate
	cache  *cache
	health health
}

// New prepares a function; it asks nothing.
func New(logger *slog.Logger, cfg Config) (*Function, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	f := &Function{cfg: cfg, gate: slowdown.NewGate(atOnce), cache: newCache(), health: health{logger: logger}}
	if cfg.PublicKey != "" {
		var err error
		if f.keys, err = readKeys(cfg.PublicKey); err != nil {
			return nil, err
		}
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = atOnce
	f.client = &http.Client{Transport: transport, Timeout: askMax, CheckRedirect: func(*http.Request, []*http.Request) error {
		return errors.New("redirects are not followed: configure the final URL")
	}}
	return f, nil
}

// Login is what a client has shown.
type Login struct {
	Client     string // "" if it has no id of its own
	User       string
	Password   []byte
	TLS        bool
	ServerName string
	Request    *http.Request // that began its WebSocket, nil for others
	Suspect    bool          // its address has shown bad credentials again and again: others come first
}

// Answer is what the function says of somebody whom it lets in.
type Answer struct {
	Principal string
	// Policies are documents of AWS, nil if the function has said nothing of rights.
	Policies []json.RawMessage
	Until    time.Time // the connection ends then
}

var (
	// ErrAway is for a client of which nothing can be known now.
	ErrAway = errors.New("the webhook is unavailable")
	// ErrRefused is for one that the function does not let in.
	ErrRefused = errors.New("the webhook rejected the client")
	// ErrSignature is for a token that nobody has signed who may.
	ErrSignature = errors.New("the token signature is missing or invalid")
)

// request and response are those of AWS.
type request struct {
	Token             string   `json:"token,omitempty"`
	SignatureVerified bool     `json:"signatureVerified"`
	Protocols         []string `json:"protocols"`
	ProtocolData      struct {
		TLS  *tlsData  `json:"tls,omitempty"`
		HTTP *httpData `json:"http,omitempty"`
		MQTT mqttData  `json:"mqtt"`
	} `json:"protocolData"`
	ConnectionMetadata struct {
		ID string `json:"id"`
	} `json:"connectionMetadata"`
}

type tlsData struct {
	ServerName string `json:"serverName"`
}

type httpData struct {
	Headers     map[string]string `json:"headers"`
	QueryString string            `json:"queryString"`
}

type mqttData struct {
	Username string `json:"username,omitempty"` // as it was sent, with all that SDKs put behind it
	Password []byte `json:"password,omitempty"`
	ClientID string `json:"clientId,omitempty"`
}

type response struct {
	IsAuthenticated          bool              `json:"isAuthenticated"`
	PrincipalID              string            `json:"principalId"`
	DisconnectAfterInSeconds int64             `json:"disconnectAfterInSeconds"`
	RefreshAfterInSeconds    *int64            `json:"refreshAfterInSeconds"`
	PolicyDocuments          []json.RawMessage `json:"policyDocuments"`
}

// Ask asks the function, or remembers what it has said.
func (f *Function) Ask(ctx context.Context, l *Login) (Answer, error) {
	params := l.parameters(f.cfg.TokenKey)
	name := params[nameKey]
	if !validName(name) {
		return Answer{}, fmt.Errorf("invalid authoriser name %.150q: %w", name, ErrRefused)
	}
	token := params[f.cfg.TokenKey]
	if f.keys != nil && !f.signed(token, params[signatureKey]) {
		return Answer{}, ErrSignature
	}
	r := f.request(l, token)
	key := f.cache.key(l, r.ProtocolData.HTTP)
	known, fresh := f.cache.find(key, time.Now())
	if fresh {
		return known.answer, known.err
	}
	if !f.health.try(time.Now()) {
		return f.stale(known, errors.New("backing off after repeated failures"))
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	if err := f.gate.Enter(ctx, l.Suspect); err != nil {
		return f.stale(known, err)
	}
	defer f.gate.Leave()
	got, err := f.post(ctx, name, r)
	if !errors.Is(err, context.Canceled) { // the client has gone, or the node stops
		f.health.note(err, time.Now())
	}
	if err != nil {
		return f.stale(known, err)
	}
	e := judged(got, time.Now())
	f.cache.put(key, e)
	return e.answer, e.err
}

// stale lets those in again whom the function has let in before, and nobody else.
func (f *Function) stale(known *entry, why error) (Answer, error) {
	if known != nil && known.err == nil {
		return known.answer, nil
	}
	return Answer{}, fmt.Errorf("%w: %w", ErrAway, why)
}

func (f *Function) signed(token, signature string) bool {
	raw, err := base64.StdEncoding.DecodeString(signature)
	if err != nil || token == "" {
		return false
	}
	digest := sha256.Sum256([]byte(token))
	for _, key := range f.keys {
		if rsa.VerifyPKCS1v15(key, crypto.SHA256, digest[:], raw) == nil {
			return true
		}
	}
	return false
}

func (f *Function) request(l *Login, token string) *request {
	r := &request{Token: token, SignatureVerified: f.keys != nil}
	if l.TLS {
		r.Protocols, r.ProtocolData.TLS = append(r.Protocols, "tls"), &tlsData{l.ServerName}
	}
	if l.Request != nil {
		r.Protocols, r.ProtocolData.HTTP = append(r.Protocols, "http"), &httpData{l.headers(f.cfg.TokenKey), "?" + l.Request.URL.RawQuery}
	}
	r.Protocols = append(r.Protocols, "mqtt")
	r.ProtocolData.MQTT = mqttData{l.User, l.Password, l.Client}
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	r.ConnectionMetadata.ID = fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	return r
}

// answerError is an answer that says nothing of the client.
type answerError string

func (e answerError) Error() string { return string(e) }

func (f *Function) post(ctx context.Context, name string, r *request) (out response, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return out, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.ReplaceAll(f.cfg.URL, "{name}", url.PathEscape(name)), bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header["Idempotency-Key"] = nil // not sent: a connection that the server has closed meanwhile is no failure
	res, err := f.client.Do(req)
	if u := (*url.Error)(nil); errors.As(err, &u) {
		err = u.Err // without the URL, which may have a secret in it
	}
	if err != nil {
		return out, err
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(res.Body, answerBytesMax+1))
	switch {
	case err != nil:
		return out, fmt.Errorf("read response: %w", err)
	case res.StatusCode == http.StatusUnauthorized, res.StatusCode == http.StatusForbidden:
		return response{}, nil
	case res.StatusCode != http.StatusOK:
		return out, answerError("server returned " + res.Status)
	case len(text) > answerBytesMax:
		return out, answerError(fmt.Sprintf("response exceeds %d bytes", answerBytesMax))
	}
	if err := json.Unmarshal(text, &out); err != nil {
		return out, answerError("invalid custom authoriser response: " + err.Error())
	}
	return out, nil
}

const (
	connectedMax = 24 * time.Hour  // as at AWS
	refreshUsual = 5 * time.Minute // if the function does not say
	// refusedFor is how long a refusal is remembered: devices come again every second.
	refusedFor = 10 * time.Second
)

func judged(r response, now time.Time) *entry {
	if !r.IsAuthenticated {
		return &entry{err: ErrRefused, fresh: now.Add(refusedFor), until: now.Add(refusedFor)}
	}
	seconds := func(n int64, most time.Duration) time.Duration {
		return min(time.Duration(min(max(n, 0), 1<<30))*time.Second, most)
	}
	lasts, refresh := connectedMax, refreshUsual
	if r.DisconnectAfterInSeconds > 0 {
		lasts = seconds(r.DisconnectAfterInSeconds, connectedMax)
	}
	if r.RefreshAfterInSeconds != nil {
		refresh = seconds(*r.RefreshAfterInSeconds, connectedMax)
	}
	until := now.Add(lasts)
	return &entry{answer: Answer{r.PrincipalID, r.PolicyDocuments, until}, fresh: now.Add(min(refresh, lasts)), until: until}
}
