package notify

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/mail"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	receiversMax     = 64
	receiverBytesMax = 256 << 10
	recipientsMax    = 100 // every server must accept this many, RFC 5321 4.5.3.1.8
	patternsMax      = 100
	patternBytesMax  = 256
	secretBytesMin   = 16
	groupByMax       = 8
	batchDefault     = 100
	batchMax         = 1000
)

// document is a receiver as it is stored.
type document struct {
	alertapi.ReceiverSettings
	Destination string `json:"destination"`
	Sealed      []byte `json:"sealed"` // alertapi.ReceiverSecrets as JSON
}

// receiver is a validated receiver. It is immutable.
type receiver struct {
	kind receiverType // the zero value for the built-in receiver

	alertapi.ReceiverRequest
	name             string
	interval, repeat time.Duration
	groupWait        time.Duration
	summaryAt        time.Duration  // after midnight UTC
	stored           string         // its document
	builtIn          *builtIn       // nil for receivers in the settings
	roots            *x509.CertPool // nil: those of the system

	nodeURL string         // the default of ConsoleURL
	zone    *time.Location // nil is UTC

	from   *mail.Address
	to     []*mail.Address
	tokens *tokenCache // nil without XOAUTH2

	url      *url.URL
	client   *http.Client
	template *bodyTemplate // nil: the default body
}

// openReceiver decodes and decrypts a document.
func openReceiver(keys secretbox.Keyring, name, text string) (*receiver, error) {
	var doc document
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		return nil, err
	}
	plain, err := keys.Open(doc.Sealed)
	if err != nil {
		return nil, err
	}
	req := alertapi.ReceiverRequest{ReceiverSettings: doc.ReceiverSettings}
	if err := json.Unmarshal(plain, &req.ReceiverSecrets); err != nil {
		return nil, errors.New("cannot decode its secrets")
	}
	return newReceiver(name, req)
}

func (r *receiver) seal(keys secretbox.Keyring) (string, error) {
	plain, err := json.Marshal(r.ReceiverSecrets)
	if err != nil {
		return "", err
	}
	doc := document{ReceiverSettings: r.ReceiverSettings, Destination: r.destination()}
	if doc.Sealed, err = keys.Seal(plain); err != nil {
		return "", err
	}
	text, err := json.Marshal(doc)
	return string(text), err
}

// destination omits the user, path and query of a URL, any of which may be the secret.
func (r *receiver) destination() string {
	if r.url == nil {
		return strings.Join(r.To, ", ")
	}
	return r.url.Scheme + "://" + r.url.Host
}

// inherit copies the secrets of the receiver that a request replaces, unless they could then reach a different server.
func inherit(req *alertapi.ReceiverRequest, old *receiver) {
	if reflect.ValueOf(req.ReceiverSecrets).IsZero() && req.Type == old.Type && req.Server == old.Server && req.Username == old.Username &&
		req.CA == old.CA && req.OAuthTokenURL == old.OAuthTokenURL && (req.Type != alertapi.ReceiverMail || tlsMode(req) == old.TLS) {
		req.ReceiverSecrets = old.ReceiverSecrets
	}
}

// newReceiver validates a request and fills in its defaults. Errors quote no secret.
func newReceiver(name string, req alertapi.ReceiverRequest) (r *receiver, err error) {
	kind, err := findType(req.Type)
	if err != nil {
		return nil, err
	}
	r = &receiver{ReceiverRequest: req, name: name, kind: *kind}
	if err := errors.Join(r.checkFields(), checkMatcher(&r.Match)); err != nil {
		return nil, err
	}
	if err := errors.Join(r.parseTimes(), r.parseGrouping(), r.parseBudget()); err != nil {
		return nil, err
	}
	if err := r.parsePresentation(); err != nil {
		return nil, err
	}
	if r.CA != "" {
		if r.roots = x509.NewCertPool(); !r.roots.AppendCertsFromPEM([]byte(r.CA)) || strings.Contains(r.CA, "PRIVATE KEY") {
			return nil, errors.New("ca must contain PEM certificates, and no private key")
		}
	}
	return r, r.kind.parse(r)
}

// checkFields refuses fields that the type would ignore.
func (r *receiver) checkFields() error {
	var extra []string
	for field, set := range map[string]bool{
		"server": r.Server != "", "tls": r.TLS != "", "username": r.Username != "", "password": r.Password != "", "from": r.From != "", "to": len(r.To) > 0,
		"url": r.URL != "", "headers": len(r.Headers) > 0, "template": r.Template != "", "secret": r.Secret != "", "content_type": r.ContentType != "", "max_alerts": r.MaxAlerts != 0,
		"oauth": r.usesOAuth(),
	} {
		if set && !slices.Contains(r.kind.fields, field) {
			extra = append(extra, field)
		}
	}
	if slices.Sort(extra); len(extra) > 0 {
		return fmt.Errorf("a receiver of type %s does not use %s", r.Type, strings.Join(extra, ", "))
	}
	return nil
}

func checkMatcher(m *alertapi.AlertMatcher) error {
	if !(m.SeverityMin >= 0 && m.SeverityMin <= 100) {
		return fmt.Errorf("invalid severity_min %v: use 0 to 100", m.SeverityMin)
	}
	patterns := slices.Concat(m.Devices, m.Groups, m.Sensors, m.Rules, m.Causes, m.Kinds)
	for _, kind := range m.Kinds {
		switch telemetry.AlertKind(kind) {
		case telemetry.AlertDetector, telemetry.AlertRule, telemetry.AlertModel, telemetry.AlertExternal,
			telemetry.AlertGateway, telemetry.AlertCluster:
		default:
			return fmt.Errorf("invalid kind %.40q: use detector, rule, model, external, gateway or cluster", kind)
		}
	}
	for name, values := range m.Attributes {
		if name == "" || len(name) > patternBytesMax || len(values) == 0 {
			return fmt.Errorf("invalid attribute %.40q: use a name of 1 to %d bytes and at least one pattern", name, patternBytesMax)
		}
		patterns = append(patterns, values...)
	}
	if len(patterns) > patternsMax {
		return fmt.Errorf("match has %d patterns, the limit is %d: use a group or a wildcard", len(patterns), patternsMax)
	}
	for _, p := range patterns {
		if p == "" || len(p) > patternBytesMax {
			return fmt.Errorf("invalid pattern %.40q: use 1 to %d bytes", p, patternBytesMax)
		}
	}
	return nil
}

func (r *receiver) parseTimes() (err error) {
	r.Interval = cmp.Or(r.Interval, r.kind.interval)
	r.Repeat = cmp.Or(r.Repeat, r.kind.repeat)
	if r.interval, err = duration.Parse(cmp.Or(r.Interval, "0s")); err != nil || r.interval < 0 || r.interval > 12*time.Hour {
		return fmt.Errorf("invalid interval %.40q: use 0s to 12h", r.Interval)
	}
	if r.Repeat == "" {
		return nil
	}
	if r.repeat, err = duration.Parse(r.Repeat); err != nil || r.repeat < time.Second || r.repeat > 30*24*time.Hour {
		return fmt.Errorf("invalid repeat %.40q: use 1s to 30d", r.Repeat)
	}
	return nil
}

func (r *receiver) parseGrouping() (err error) {
	r.groupWait, err = duration.Parse(cmp.Or(r.GroupWait, "0s"))
	switch {
	case r.kind.routes && (len(r.GroupBy) > 0 || r.GroupWait != ""):
		return errors.New("a receiver of type alertmanager does not use group_by or group_wait: set them in Alertmanager's route")
	case err != nil || r.groupWait < 0 || r.groupWait > time.Hour:
		return fmt.Errorf("invalid group_wait %.40q: use 0s to 1h", r.GroupWait)
	case len(r.GroupBy) > groupByMax || slices.Contains(r.GroupBy, ""):
		return fmt.Errorf("invalid group_by: use up to %d names, such as rule or site", groupByMax)
	}
	return nil
}

// The TLS modes of mail.
const (
	tlsStart    = "starttls"
	tlsImplicit = "tls"
	tlsNone     = "none"
)

func tlsMode(req *alertapi.ReceiverRequest) string {
	if strings.HasSuffix(req.Server, ":465") {
		return cmp.Or(req.TLS, tlsImplicit)
	}
	return cmp.Or(req.TLS, tlsStart)
}

func (r *receiver) parseMail() (err error) {
	r.TLS = tlsMode(&r.ReceiverRequest)
	host, port, _ := net.SplitHostPort(r.Server)
	_, badPort := strconv.ParseUint(port, 10, 16)
	switch {
	case host == "" || badPort != nil || strings.ContainsAny(host, "@/ "):
		return errors.New("invalid server: use HOST:PORT, such as smtp.example.com:587")
	case r.TLS != tlsStart && r.TLS != tlsImplicit && r.TLS != tlsNone:
		return fmt.Errorf("invalid tls %.40q: use starttls, tls or none", r.TLS)
	case !r.usesOAuth() && (r.Username == "") != (r.Password == ""):
		return errors.New("username and password must be given together")
	case r.Password != "" && r.TLS == tlsNone:
		return errors.New("a password requires encryption: set tls to starttls or tls")
	case len(r.To) == 0 || len(r.To) > recipientsMax:
		return fmt.Errorf("to has %d addresses: use 1 to %d", len(r.To), recipientsMax)
	}
	if r.from, err = mail.ParseAddress(r.From); err != nil {
		return fmt.Errorf("invalid from address %.80q: %w", r.From, err)
	}
	for _, text := range r.To {
		to, err := mail.ParseAddress(text)
		if err != nil {
			return fmt.Errorf("invalid to address %.80q: %w", text, err)
		}
		r.to = append(r.to, to)
	}
	if r.usesOAuth() {
		return r.parseOAuth()
	}
	return nil
}

func (r *receiver) parseHTTP() (err error) {
	if r.url, err = url.Parse(r.URL); err != nil || r.url.Hostname() == "" || r.url.Scheme != "http" && r.url.Scheme != "https" {
		return errors.New("url is missing or invalid: use https://HOST/PATH")
	}
	for name, value := range r.Headers {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return errors.New("a header has an invalid name, or a control character in its value")
		}
		if name = http.CanonicalHeaderKey(name); name == "Host" || name == "Content-Type" || name == "Content-Length" {
			return fmt.Errorf("the header %s cannot be set: it follows from url and content_type", name)
		}
	}
	r.client = r.newClient()
	return nil
}

func (r *receiver) parseWebhook() (err error) {
	if err := r.parseHTTP(); err != nil {
		return err
	}
	r.ContentType, r.MaxAlerts = cmp.Or(r.ContentType, contentJSON), cmp.Or(r.MaxAlerts, batchDefault)
	switch {
	case r.Secret != "" && len(r.Secret) < secretBytesMin:
		return fmt.Errorf("secret is too short: use at least %d bytes", secretBytesMin)
	case r.MaxAlerts < 1 || r.MaxAlerts > batchMax:
		return fmt.Errorf("invalid max_alerts %d: use 1 to %d", r.MaxAlerts, batchMax)
	case r.Template != "":
		r.template, err = parseTemplate(r.Template, r.ContentType, r.MaxAlerts)
	case r.ContentType != contentJSON:
		return fmt.Errorf("content_type %.60q requires a template", r.ContentType)
	}
	return err
}

func (r *receiver) newClient() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: tcp.DialContext(nil), TLSClientConfig: &tls.Config{RootCAs: r.roots}, IdleConnTimeout: 30 * time.Second},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// keyLike finds the parts of URLs, headers and templates that are long enough to be keys.
var keyLike = regexp.MustCompile(`[A-Za-z0-9_-]{12,}`)

// redact makes a response or an error fit for logs and users. Servers often quote the request.
func (r *receiver) redact(text string) string {
	const responseBytesMax = 300
	secrets := append(keyLike.FindAllString(r.Template, -1), r.Password, r.Secret, r.OAuthClientSecret, url.QueryEscape(r.OAuthClientSecret))
	for _, value := range r.Headers {
		secrets = append(secrets, value, value[strings.LastIndexByte(value, ' ')+1:])
	}
	if u := r.url; u != nil {
		password, ok := u.User.Password()
		if !ok {
			password = u.User.Username()
		}
		secrets = append(secrets, password, basicAuth(u.User), u.RawQuery, strings.Trim(u.Path, "/"), strings.Trim(u.EscapedPath(), "/"))
		secrets = append(secrets, keyLike.FindAllString(u.RequestURI(), -1)...)
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, s := range secrets {
		if len(s) >= 4 { // shorter ones would match ordinary text
			text = strings.ReplaceAll(text, s, "(hidden)")
		}
	}
	return clip(oneLine(text), responseBytesMax)
}
