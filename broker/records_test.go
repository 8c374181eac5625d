package broker

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

func TestDevicesWithSmallBuffersGetSmallRecords(t *testing.T) {
	t.Parallel()
	p := &patient{}
	for _, c := range []struct {
		extensions []uint16
		want       bool
	}{{[]uint16{0, 10, 13}, false}, {[]uint16{0, extensionMaxFragment}, true}} {
		if _, err := noteSmall(&tls.Config{}).GetConfigForClient(&tls.ClientHelloInfo{Extensions: c.extensions, Conn: p}); err != nil || p.small != c.want {
			t.Errorf("extensions %v: %v, small %v", c.extensions, err, p.small)
		}
	}

	a := newAuthority(t)
	a.Issue("broker", 2, "")
	ours, theirs := net.Pipe()
	defer ours.Close()
	defer theirs.Close()
	device := &recordMeter{Conn: theirs}
	sent := bytes.Repeat([]byte("0123456789"), 500)
	done := make(chan error, 1)
	go func() {
		_, err := smallRecords{tls.Server(ours, a.server(tlsfiles.ClientAuthNone))}.Write(sent)
		done <- err
	}()
	got, conf := make([]byte, len(sent)), a.Client("")
	conf.MaxVersion = tls.VersionTLS12 // in which the records of the handshake are told apart
	if _, err := io.ReadFull(tls.Client(device, conf), got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if device.data != 10 || device.longest > smallRecordBytes+64 {
		t.Errorf("%d records of up to %d bytes", device.data, device.longest)
	}
}

// recordMeter reads the heads of the TLS records that come.
type recordMeter struct {
	net.Conn
	rest          []byte
	data, longest int // records with data, and their greatest length with head and seal
}

func (m *recordMeter) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	m.rest = append(m.rest, p[:n]...)
	for len(m.rest) >= 5 {
		size := 5 + int(binary.BigEndian.Uint16(m.rest[3:]))
		if len(m.rest) < size {
			break
		}
		if m.rest[0] == 23 { // others are of the handshake
			m.data, m.longest = m.data+1, max(m.longest, size)
		}
		m.rest = m.rest[size:]
	}
	return n, err
}
