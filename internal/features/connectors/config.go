package connectors

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nkeys"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	connectorsMax    = 64 // per direction
	documentBytesMax = 64 << 10
	serversMax       = 32

	fromEarliest = "earliest"
	fromNow      = "now"
)

var (
	validName    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,47}$`)
	validHost    = lazyPattern(`^[A-Za-z0-9_.:-]{1,253}$`)
	validTopic   = lazyPattern(`^[A-Za-z0-9._-]{1,249}$`)
	validStream  = lazyPattern(`^[^\x00-\x20\x7f.*>/\\]{1,255}$`)
	validSubject = regexp.MustCompile(`^[^\x00-\x20\x7f.*>]+(\.[^\x00-\x20\x7f.*>]+)*$`)
	validFilter  = regexp.MustCompile(`^(([^\x00-\x20\x7f.*>]+|\*)\.)*([^\x00-\x20\x7f.*>]+|\*|>)$`)
	validMapping = lazyPattern(`^([^\x00{}+#]|\{topic\}|\{key\}){1,256}$`)
)

// id names a connector. A sink and a source may have the same name.
type id struct {
	direction v1.ConnectorDirection
	name      string
}

func (i id) String() string { return string(i.direction) + " " + i.name }

// SettingsKind returns the name of the kind of settings that defines the connectors of a direction.
func SettingsKind(d v1.ConnectorDirection) string { return kind(d) }

// kind is the kind of the settings that hold the connectors of a direction.
func kind(d v1.ConnectorDirection) string { return string(d) + "s" }

// definition is the document of a connector.
type definition struct {
	id `json:"-"`
	v1.ConnectorConfig
	Updated v1.Time `json:"updated"`
	Origin  string  `json:"origin,omitempty"` // see package origin
}

// stateName is the name under which the connector keeps its position, here and in the other system. Renaming does not change it.
func (d *definition) stateName() string { return cmp.Or(d.Origin, d.name) }

func parse(i id, text string) (*definition, error) {
	d := &definition{id: i}
	dec := json.NewDecoder(strings.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(d); err != nil {
		return nil, fmt.Errorf("decode %s: %w", i, err)
	}
	return d, d.validate()
}

// validate reports all problems at once, and never quotes a field that may hold a secret.
func (d *definition) validate() error {
	var p problems
	p.check(validName.MatchString(d.name), "the name must have 1 to 48 letters, digits, - or _, and begin with a letter or digit")
	p.check(len(d.Servers) > 0 && len(d.Servers) <= serversMax, "servers must list 1 to %d addresses", serversMax)
	for i, server := range d.Servers {
		host, port, _ := net.SplitHostPort(server)
		number, err := strconv.ParseUint(port, 10, 16)
		p.check(validHost().MatchString(host) && err == nil && number > 0, "server %d must be HOST:PORT, without a scheme or credentials", i+1)
	}
	named := d.From == "" || d.From == fromEarliest || d.From == fromNow
	if d.direction == v1.ConnectorSink {
		p.check(named, "from %.40q must be earliest or now", d.From)
		p.check(d.Group == "" && d.MappingTopic == "", "group and mapping_topic apply only to sources")
	} else {
		p.check(named || !d.start().IsZero(), "from %.40q must be earliest, now or an RFC 3339 time", d.From)
		p.check(validMapping().MatchString(d.mappingTopic()), "mapping_topic %.80q must be an MQTT topic without wildcards; it may contain {topic} and {key}", d.MappingTopic)
	}
	p.check(len(d.Filters) == 0 || d.Type == v1.ConnectorMQTT, "filters apply only to MQTT")
	p.check((d.User == "") == (d.Password == "") || d.Type == v1.ConnectorMQTT, "user and password must be given together")
	p.check(d.Compression == "" || d.Type == v1.ConnectorKafka && d.direction == v1.ConnectorSink, "compression applies only to Kafka sinks")
	p.check(d.SASL == saslOAuth || d.OAuthURL+d.OAuthScope == "" && len(d.OAuthExtensions) == 0, "the oauth fields apply only to oauthbearer")
	if _, err := d.tlsConfig(); err != nil {
		p = append(p, err.Error())
	}
	switch d.Type {
	case v1.ConnectorKafka:
		d.validateKafka(&p)
	case v1.ConnectorNATS:
		d.validateNATS(&p)
	case v1.ConnectorMQTT:
		d.validateMQTT(&p)
	default:
		p.check(false, "type %.40q must be kafka, nats or mqtt", d.Type)
	}
	if len(p) > 0 {
		return fmt.Errorf("invalid %.60s: %s", d.id, strings.Join(p, "; "))
	}
	return nil
}

func (d *definition) validateKafka(p *problems) {
	p.check(validTopic().MatchString(d.Topic), "topic %.80q must have 1 to 249 letters, digits, ., - or _", d.Topic)
	p.check(d.Group == "" || validTopic().MatchString(d.Group), "group %.80q must have 1 to 249 letters, digits, ., - or _", d.Group)
	p.check(d.Stream+d.Subject+d.Domain+d.Credentials == "", "stream, subject, domain and credentials apply only to NATS")
	_, known := codecs[d.Compression]
	p.check(d.Compression == "" || known, "compression %.40q must be none, gzip, snappy, lz4 or zstd", d.Compression)
	d.validateSASL(p)
}

func (d *definition) validateNATS(p *problems) {
	p.check(d.Topic+d.SASL == "", "topic and sasl apply only to Kafka")
	p.check(d.Domain == "" || validStream().MatchString(d.Domain), "domain %.80q must not contain spaces, dots, wildcards or slashes", d.Domain)
	p.check(validStream().MatchString(d.Stream), "stream %.80q must be the name of a JetStream stream", d.Stream)
	p.check(d.Group == "" || validStream().MatchString(d.Group), "group %.80q must not contain spaces, dots, wildcards or slashes", d.Group)
	if d.direction == v1.ConnectorSink {
		p.check(len(d.Subject) <= 255 && validSubject.MatchString(d.Subject), "subject %.80q must be a NATS subject without wildcards", d.Subject)
	} else {
		p.check(d.Subject == "" || len(d.Subject) <= 255 && validFilter.MatchString(d.Subject), "subject %.80q must be a NATS subject filter", d.Subject)
	}
	logins := slices.DeleteFunc([]string{d.User, d.Token, d.Credentials}, func(s string) bool { return s == "" })
	p.check(len(logins) <= 1, "use only one of user, token and credentials")
	if d.Credentials != "" {
		_, err := nkeys.ParseDecoratedUserNKey([]byte(d.Credentials))
		p.check(err == nil && strings.Contains(d.Credentials, "JWT"), "credentials must contain a user JWT and its NKey seed")
	}
}

type problems []string

func (p *problems) check(ok bool, format string, args ...any) {
	if !ok {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

// tlsConfig returns nil for a plaintext connection.
func (d *definition) tlsConfig() (*tls.Config, error) {
	if !d.TLS && d.CA+d.Cert+d.Key == "" {
		return nil, nil
	}
	if strings.Contains(d.CA+d.Cert, "PRIVATE KEY") {
		return nil, errors.New("ca and cert are shown in listings, so they must not contain a private key")
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if d.CA != "" {
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM([]byte(d.CA)) {
			return nil, errors.New("ca contains no PEM certificate")
		}
	}
	if d.Cert+d.Key != "" {
		pair, err := tls.X509KeyPair([]byte(d.Cert), []byte(d.Key))
		if err != nil {
			return nil, fmt.Errorf("cert and key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

// sameTarget reports whether two connectors name the same NATS stream or Kafka cluster.
func (d *definition) sameTarget(other *definition) bool {
	return d.Stream == other.Stream && d.Domain == other.Domain &&
		slices.ContainsFunc(other.Servers, func(s string) bool { return slices.Contains(d.Servers, s) })
}

// collidesWith reports whether two sinks write to one NATS stream, which accepts each record ID only once.
func (d *definition) collidesWith(other *definition) bool {
	sinks := d.direction == v1.ConnectorSink && other.direction == v1.ConnectorSink
	return sinks && d.Type == v1.ConnectorNATS && d.name != other.name && d.sameTarget(other)
}

func (d *definition) group() string { return cmp.Or(d.Group, "sluice-"+d.stateName()) }

func (d *definition) mappingTopic() string {
	if d.Type == v1.ConnectorNATS {
		return cmp.Or(d.MappingTopic, "nats/{topic}")
	}
	return cmp.Or(d.MappingTopic, "kafka/{topic}/{key}")
}

// start is the zero time for the earliest record.
func (d *definition) start() time.Time {
	t, _ := time.Parse(time.RFC3339, d.From)
	return t
}

// describe removes the secrets.
func (d *definition) describe() v1.Connector {
	c := v1.Connector{Name: d.name, Config: d.ConnectorConfig, Updated: d.Updated}
	c.State = v1.ConnectorStarting
	if d.Type == v1.ConnectorMQTT {
		c.ClientID = d.group()
	}
	for name, secret := range map[string]*string{"key": &c.Config.Key, "password": &c.Config.Password, "token": &c.Config.Token, "credentials": &c.Config.Credentials} {
		if *secret != "" {
			*secret, c.Secrets = "", append(c.Secrets, name)
		}
	}
	slices.Sort(c.Secrets)
	return c
}

// lazyPattern compiles a pattern on first use. Long counted repetitions would add milliseconds to the start of every command.
func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
