package local

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config holds the sections "mqtt", "http", "tls" and "clients" of the configuration.
type Config struct {
	MQTT    MQTTConfig `yaml:"mqtt"`
	HTTP    HTTPConfig `yaml:"http"`
	TLS     TLSConfig  `yaml:"tls"`
	Clients []Client   `yaml:"clients"`
}

// MQTTConfig configures the local broker. An empty address disables its listener.
type MQTTConfig struct {
	Listen    string `yaml:"listen"`
	TLSListen string `yaml:"tls_listen"`
	// Forward lists the filters of other topics whose messages are also published in the cluster.
	Forward []string `yaml:"forward"`
}

// HTTPConfig configures the write routes. An empty address disables its listener.
type HTTPConfig struct {
	Listen    string `yaml:"listen"`
	TLSListen string `yaml:"tls_listen"`
}

// TLSConfig names the PEM files of both TLS listeners. Renewed files are used without a reload.
type TLSConfig struct {
	Cert     string `yaml:"cert"`
	Key      string `yaml:"key"`
	ClientCA string `yaml:"client_ca"`
}

// Client is an account. Exactly one of Password, PasswordHash, Certificate and Anonymous is set.
type Client struct {
	Username     string `yaml:"username"`
	Password     string `yaml:"password"`
	PasswordHash string `yaml:"password_hash"`
	// Certificate admits a client certificate whose common name matches Username, in which * matches any text.
	Certificate bool `yaml:"certificate"`
	// Anonymous admits clients without credentials.
	Anonymous bool `yaml:"anonymous"`
	// Devices are the patterns of the devices that the client acts for. The default is its name.
	Devices []string `yaml:"devices"`
	// Topics are the filters of further topics that the client may publish and subscribe to.
	Topics []string `yaml:"topics"`
	// Subscribe is like Topics, but does not allow publishing.
	Subscribe []string `yaml:"subscribe"`
}

// DefaultConfig returns the defaults, which admit no client.
func DefaultConfig() Config { return Config{MQTT: MQTTConfig{Listen: ":1883"}} }

// endpoint is a configured listener.
type endpoint struct {
	setting, address string
	http, tls        bool
}

func (c Config) endpoints() (enabled []endpoint) {
	for _, e := range []endpoint{
		{setting: "mqtt.listen", address: c.MQTT.Listen},
		{setting: "mqtt.tls_listen", address: c.MQTT.TLSListen, tls: true},
		{setting: "http.listen", address: c.HTTP.Listen, http: true},
		{setting: "http.tls_listen", address: c.HTTP.TLSListen, http: true, tls: true},
	} {
		if e.address != "" {
			enabled = append(enabled, e)
		}
	}
	return enabled
}

// Validate returns all invalid settings. It reads no files.
func (c Config) Validate() (errs edge.FieldErrors) {
	c.validateEndpoints(&errs)
	validateFilters(&errs, "mqtt.forward", c.MQTT.Forward)
	names := map[string]int{}
	for i, client := range c.Clients {
		path := fmt.Sprintf("clients[%d]", i)
		client.validateLogin(&errs, path)
		client.validateRights(&errs, path)
		if first, ok := names[client.Username]; ok {
			errs.Addf(path, "has the same username as clients[%d]", first)
		}
		names[client.Username] = i
		if client.Certificate && c.TLS.ClientCA == "" {
			errs.Addf(path+".certificate", "requires tls.client_ca")
		}
	}
	return errs
}

func (c Config) validateEndpoints(errs *edge.FieldErrors) {
	used := map[string]string{}
	for _, e := range c.endpoints() {
		_, port, _ := net.SplitHostPort(e.address)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil {
			errs.Addf(e.setting, `invalid address %q: use HOST:PORT or :PORT, or "" to disable the listener`, e.address)
		} else if other := used[e.address]; other != "" && number != 0 {
			errs.Addf(e.setting, "has the same address as %s", other)
		}
		used[e.address] = e.setting
		if e.tls && (c.TLS.Cert == "" || c.TLS.Key == "") {
			errs.Addf(e.setting, "requires tls.cert and tls.key")
		}
	}
}

func (c Client) validateLogin(errs *edge.FieldErrors, path string) {
	methods := 0
	for _, set := range []bool{c.Password != "", c.PasswordHash != "", c.Certificate, c.Anonymous} {
		if set {
			methods++
		}
	}
	switch {
	case methods != 1:
		errs.Addf(path, "requires exactly one of password, password_hash, certificate and anonymous")
	case c.Anonymous && c.Username != "":
		errs.Addf(path+".username", "must be omitted for anonymous clients")
	case !c.Anonymous && c.Username == "":
		errs.Addf(path, "requires a username")
	case c.PasswordHash != "":
		if _, err := parseHash(c.PasswordHash); err != nil {
			errs.Addf(path+".password_hash", "%v", err)
		}
	}
}

func (c Client) validateRights(errs *edge.FieldErrors, path string) {
	if c.Devices == nil && !c.Certificate && (c.Anonymous || c.Username != "") && !telemetry.ValidDeviceID(c.Username) {
		errs.Addf(path, `requires devices, because it has no username that is a device ID: use ["*"] for all devices, or [] for none`)
	}
	for i, pattern := range c.Devices {
		if !telemetry.ValidDeviceID(strings.ReplaceAll(pattern, "*", "x")) {
			errs.Addf(fmt.Sprintf("%s.devices[%d]", path, i), "invalid pattern %q: use a device ID, in which * matches any text", pattern)
		}
	}
	validateFilters(errs, path+".topics", c.Topics)
	validateFilters(errs, path+".subscribe", c.Subscribe)
}

func validateFilters(errs *edge.FieldErrors, path string, filters []string) {
	for i, filter := range filters {
		if !mqttingest.ValidFilter(filter) || filter[0] == '$' {
			errs.Addf(fmt.Sprintf("%s[%d]", path, i), "invalid topic filter %q: + and a final # must be whole levels, and $ topics are reserved", filter)
		}
	}
}
