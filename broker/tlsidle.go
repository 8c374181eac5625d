package broker

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"reflect"
	"unsafe"
)

// A tls.Conn keeps the buffers of its largest record, some 3.5 KiB after a handshake, for as long as it lives, and has no
// way to give them back. For a million devices that say something once in a while it would be as much as everything else
// that a plain connection takes. So they are emptied from outside, found by name and type: where a version of Go has
// others, they stay.
var (
	tlsRawInput = tlsField[bytes.Buffer]("rawInput")
	tlsInput    = tlsField[bytes.Reader]("input") // a part of rawInput
	tlsHand     = tlsField[bytes.Buffer]("hand")
)

// tlsField returns what finds a field of a tls.Conn, nil if there is none of that type.
func tlsField[T any](name string) func(*tls.Conn) *T {
	f, ok := reflect.TypeFor[tls.Conn]().FieldByName(name)
	if !ok || f.Type != reflect.TypeFor[T]() {
		return func(*tls.Conn) *T { return nil }
	}
	return func(c *tls.Conn) *T { return (*T)(unsafe.Add(unsafe.Pointer(c), f.Offset)) }
}

// tlsLayer returns the TLS layer of a connection, if it has one.
func tlsLayer(nc net.Conn) (*tls.Conn, bool) {
	if ws, ok := nc.(*websocketConn); ok {
		nc = ws.Conn
	}
	if u, ok := nc.(unverified); ok {
		nc = u.secured
	}
	if small, ok := nc.(smallRecords); ok {
		nc = small.Conn
	}
	c, ok := nc.(*tls.Conn)
	return c, ok
}

// dropBuffers gives back what the TLS layer of a connection keeps for reading. Nobody may read meanwhile.
func dropBuffers(nc net.Conn) {
	c, ok := tlsLayer(nc)
	if !ok {
		return
	}
	raw, input, hand := tlsRawInput(c), tlsInput(c), tlsHand(c)
	if raw == nil || input == nil || hand == nil || raw.Len()+input.Len()+hand.Len() > 0 {
		return
	}
	*raw, *input, *hand = bytes.Buffer{}, bytes.Reader{}, bytes.Buffer{}
}

// Fields of a tls.Conn that a server needs only until the client is authenticated.
var (
	tlsConfig       = tlsField[*tls.Config]("config") // a copy per connection, with its ticket keys
	tlsExporter     = tlsField[func(string, []byte, int) ([]byte, error)]("ekm")
	tlsCertificates = tlsField[[]*x509.Certificate]("peerCertificates")
	tlsChains       = tlsField[[][]*x509.Certificate]("verifiedChains")
)

// establishedConfig replaces the configuration after the handshake. Only Rand and DynamicRecordSizingDisabled still apply then.
var establishedConfig = &tls.Config{MinVersion: tls.VersionTLS12}

func noExporter(string, []byte, int) ([]byte, error) {
	return nil, errors.New("keying material is available only during authentication")
}

// dropHandshakeState releases these fields, and keeps the client's certificate in its encoded form, which is much
// smaller. Record keys are not touched. The connection must not be in use.
func dropHandshakeState(nc net.Conn) {
	c, ok := tlsLayer(nc)
	if !ok {
		return
	}
	if config := tlsConfig(c); config != nil && (*config).Rand == nil && !(*config).DynamicRecordSizingDisabled { //nolint:staticcheck // a caller may still set the deprecated Rand
		*config = establishedConfig
	}
	if exporter := tlsExporter(c); exporter != nil {
		*exporter = noExporter
	}
	p, certificates, chains := lowest(nc), tlsCertificates(c), tlsChains(c)
	if p != nil && certificates != nil && chains != nil && len(*certificates) > 0 {
		p.certificate = string((*certificates)[0].Raw)
		*certificates, *chains = nil, nil
	}
}
