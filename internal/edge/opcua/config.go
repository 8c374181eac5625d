package opcua

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// Config is an entry of the section "opcua": one server. Zero values select the defaults.
type Config struct {
	// Address is [opc.tcp://]HOST[:4840][/PATH]. It is used even if the server advertises another.
	Address string `yaml:"address"`
	// SecurityMode is None, Sign or SignAndEncrypt, which is the default.
	SecurityMode string `yaml:"security_mode"`
	// SecurityPolicy is a name such as Basic256Sha256. The default is any policy that is not deprecated.
	SecurityPolicy string `yaml:"security_policy"`
	// ServerSHA256 is the fingerprint of the server's certificate. Without it, a secure connection is refused.
	ServerSHA256 string `yaml:"server_sha256"`
	// Username and Password are the login. The default is anonymous.
	Username string `yaml:"username"`
	Password string `yaml:"password"`
	// InsecurePassword allows sending the password unencrypted or to an unverified server.
	InsecurePassword bool `yaml:"insecure_password"`
	// Interval is the publishing interval. The default is 1s.
	Interval edge.Duration `yaml:"interval"`
	// SamplingInterval is the interval at which the server looks for changes. The default is Interval.
	SamplingInterval edge.Duration `yaml:"sampling_interval"`
	// QueueSize is the number of changes that the server keeps per node. The default is 120.
	QueueSize int `yaml:"queue_size"`
	// Timestamp selects the clock that dates the readings: source, which is the default, server or agent.
	Timestamp string `yaml:"timestamp"`
	// Timeout limits the wait for a response. The default is 10s.
	Timeout edge.Duration `yaml:"timeout"`
	Devices []Device      `yaml:"devices"`
}

// Device is a group of variables that are stored under one device ID.
type Device struct {
	Device  string   `yaml:"device"`
	Sensors []Sensor `yaml:"sensors"`
}

// Sensor is a variable.
type Sensor struct {
	Name string `yaml:"name"`
	// Node is a node ID such as ns=2;s=Tank.Level or nsu=urn:plant;i=1001.
	Node string `yaml:"node"`
	Unit string `yaml:"unit"`
	// Write permits commands to write the variable.
	Write *fieldbus.Limits `yaml:"write"`
}

const (
	defaultInterval  = time.Second
	defaultTimeout   = 10 * time.Second
	defaultQueueSize = 120 // covers sessionTimeout at the default interval
	queueSizeMax     = 100_000
)

// The keys are normalized.
var (
	securityModes = map[string]ua.MessageSecurityMode{
		"": ua.MessageSecurityModeSignAndEncrypt, "signandencrypt": ua.MessageSecurityModeSignAndEncrypt,
		"sign": ua.MessageSecurityModeSign, "none": ua.MessageSecurityModeNone,
	}
	securityPolicies = map[string]string{
		"none": ua.SecurityPolicyURINone, "basic128rsa15": ua.SecurityPolicyURIBasic128Rsa15, "basic256": ua.SecurityPolicyURIBasic256,
		"basic256sha256":      ua.SecurityPolicyURIBasic256Sha256,
		"aes128sha256rsaoaep": ua.SecurityPolicyURIAes128Sha256RsaOaep, "aes256sha256rsapss": ua.SecurityPolicyURIAes256Sha256RsaPss,
	}
)

// normalize removes the differences between the spellings that servers and tools use for names and fingerprints.
func normalize(name string) string {
	name = strings.ToLower(strings.TrimPrefix(name, ua.SecurityPolicyURIPrefix))
	return strings.NewReplacer("_", "", "-", "", " ", "", ":", "", "&", "and").Replace(name)
}

func (c Config) mode() ua.MessageSecurityMode { return securityModes[normalize(c.SecurityMode)] }

func (c Config) secure() bool { return c.mode() != ua.MessageSecurityModeNone }

// url returns the complete address, or "" if it is invalid.
func (c Config) url() string {
	if u, ok := fieldbus.ParseURL(c.Address, "opc.tcp", "4840"); ok && u.Scheme == "opc.tcp" {
		return u.String()
	}
	return ""
}

// Login returns a comparable value with the settings that decide which server receives the password, and how.
func (c Config) Login() any {
	return [...]any{c.url(), c.mode(), normalize(c.SecurityPolicy), normalize(c.ServerSHA256), c.Username, c.InsecurePassword}
}

// Validate returns all invalid settings.
func (c Config) Validate() (errs edge.FieldErrors) {
	if c.url() == "" {
		errs.Addf("address", "must be opc.tcp://HOST[:PORT][/PATH]")
	}
	c.validateSecurity(&errs)
	fieldbus.CheckDuration(&errs, "interval", c.Interval, 10*time.Millisecond, sessionTimeout/2)
	fieldbus.CheckDuration(&errs, "sampling_interval", c.SamplingInterval, time.Millisecond, time.Hour)
	fieldbus.CheckDuration(&errs, "timeout", c.Timeout, 100*time.Millisecond, time.Minute)
	if c.QueueSize != 0 && (c.QueueSize < 2 || c.QueueSize > queueSizeMax) { // a queue of 1 reports no overflow
		errs.Addf("queue_size", "is %d, but must be from 2 to %d", c.QueueSize, queueSizeMax)
	}
	if !slices.Contains([]string{"", timestampSource, timestampServer, timestampAgent}, c.Timestamp) {
		errs.Addf("timestamp", "is %q, but must be source, server or agent", c.Timestamp)
	}
	if len(c.Devices) == 0 {
		errs.Addf("devices", "must list at least one device")
	}
	var seen fieldbus.Sensors
	for i, d := range c.Devices {
		var names []string
		for j, s := range d.Sensors {
			path := fmt.Sprintf("devices[%d].sensors[%d]", i, j)
			if _, ok := parseNode(s.Node); !ok {
				errs.Addf(path+".node", `invalid node ID %q: use "ns=INDEX;" or "nsu=URI;" and then i=NUMBER, s=STRING, g=GUID or b=BASE64`, s.Node)
			}
			fieldbus.CheckUnit(&errs, path+".unit", s.Unit)
			s.Write.Validate(&errs, path+".write")
			names = append(names, s.Name)
		}
		seen.CheckDevice(&errs, fmt.Sprintf("devices[%d]", i), d.Device, names)
	}
	return errs
}

func (c Config) validateSecurity(errs *edge.FieldErrors) {
	if c.mode() == ua.MessageSecurityModeInvalid {
		errs.Addf("security_mode", "is %q, but must be None, Sign or SignAndEncrypt", c.SecurityMode)
	}
	if policy, ok := securityPolicies[normalize(c.SecurityPolicy)]; !ok && c.SecurityPolicy != "" {
		errs.Addf("security_policy", "is %q, but must be Basic256Sha256, Aes128_Sha256_RsaOaep, Aes256_Sha256_RsaPss, Basic256 or Basic128Rsa15", c.SecurityPolicy)
	} else if ok && c.secure() == (policy == ua.SecurityPolicyURINone) {
		errs.Addf("security_policy", "must be None if and only if security_mode is None")
	}
	if sum, err := hex.DecodeString(normalize(c.ServerSHA256)); c.ServerSHA256 != "" && (err != nil || len(sum) != sha256.Size) {
		errs.Addf("server_sha256", "must have 64 hexadecimal digits; a thumbprint of 40 digits is SHA-1")
	} else if c.ServerSHA256 != "" && !c.secure() && c.Username == "" {
		errs.Addf("server_sha256", "has no effect with security_mode None and no username")
	}
	if c.Username == "" && c.Password != "" {
		errs.Addf("password", "requires a username")
	}
}
