package connect

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// MQTTTLSFlags configure TLS for the load tools.
type MQTTTLSFlags struct {
	MQTTTLS  bool   `name:"mqtt-tls" help:"Use TLS for MQTT; implied by --mqtt-ca and --mqtt-cert."`
	MQTTCA   string `name:"mqtt-ca" placeholder:"FILE" help:"CA certificates (PEM) for MQTT, if the system does not trust the broker's certificate."`
	MQTTCert string `name:"mqtt-cert" placeholder:"FILE" help:"Client certificate (PEM) for all MQTT connections; requires --mqtt-key."`
	MQTTKey  string `name:"mqtt-key" placeholder:"FILE" help:"Private key (PEM) of that certificate."`
}

// TLSConfig returns nil if no flag asks for TLS.
func (f MQTTTLSFlags) TLSConfig() (*tls.Config, error) {
	if f == (MQTTTLSFlags{}) {
		return nil, nil
	}
	return tlsfiles.Client(f.MQTTCA, f.MQTTCert, f.MQTTKey)
}

// MQTTFlags add a login that all connections of a tool share.
type MQTTFlags struct {
	MQTTTLSFlags
	MQTTUser         string `name:"mqtt-user" placeholder:"NAME" help:"MQTT user name; a policy must let it publish for the generated devices."`
	MQTTPasswordFile string `name:"mqtt-password-file" placeholder:"FILE" help:"File containing its password or token."`
}

// MQTTLogin reads the files that the flags name.
func (f MQTTFlags) MQTTLogin() (login publisher.Login, err error) {
	login.Username = f.MQTTUser
	if f.MQTTPasswordFile != "" {
		if f.MQTTUser == "" {
			return login, errors.New("--mqtt-password-file requires --mqtt-user")
		}
		text, err := os.ReadFile(f.MQTTPasswordFile)
		if err != nil {
			return login, fmt.Errorf("read the MQTT password: %w", err)
		}
		login.Password = strings.TrimRight(string(text), "\r\n")
	}
	login.TLS, err = f.TLSConfig()
	return login, err
}
