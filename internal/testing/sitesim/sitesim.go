package sitesim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"

	"github.com/eclipse/paho.golang/packets"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// Gateway has the credentials of a site.
type Gateway struct {
	Site string
	TLS  *tls.Config
}

// Enroll exchanges a code for a certificate. caFile has the CA of the shared port.
func Enroll(ctx context.Context, e v1.SiteEnrollment, caFile string) (*Gateway, error) {
	config, err := tlsfiles.Client(caFile, "", "")
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	body := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+e.Cluster+"/api/v1/provision", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+e.Code)
	res, err := (&http.Transport{DialContext: tcp.DialContext(nil), TLSClientConfig: config.Clone(), DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	block, _ := pem.Decode(body)
	if block == nil {
		return nil, cmp.Or(err, fmt.Errorf("enroll: %s: %s", res.Status, body))
	}
	config.NextProtos, config.Certificates = []string{"mqtt"}, []tls.Certificate{{Certificate: [][]byte{block.Bytes}, PrivateKey: key}}
	return &Gateway{e.Site, config}, nil
}

// Conn is an uplink. It is not safe for concurrent use.
type Conn struct {
	net.Conn
	// Backlog is sent with each batch.
	Backlog uint64

	encoder  edgeproto.Encoder
	packetID uint16
	inFlight int
}

// window is the number of publishes that may wait for their acknowledgement.
const window = 32

// Dial connects to a shared port. The connection ends with ctx.
func (g *Gateway) Dial(ctx context.Context, address string) (*Conn, error) {
	nc, err := tcp.DialTLS(ctx, nil, address, g.TLS)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { nc.Close() })
	c := &Conn{Conn: nc, inFlight: 1}
	err = c.write(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: g.Site, CleanStart: true, KeepAlive: 3600})
	if err = cmp.Or(err, c.await(0)); err != nil {
		nc.Close()
		return nil, err
	}
	return c, nil
}

func (c *Conn) write(p io.WriterTo) error {
	var b bytes.Buffer
	_, _ = p.WriteTo(&b) // a buffer does not fail
	_, err := c.Write(b.Bytes())
	return err
}

// await reads until at most n requests are unanswered. A refusal is an error with the reason string.
func (c *Conn) await(n int) error {
	for c.inFlight > n {
		packet, err := packets.ReadPacket(c)
		if err != nil {
			return err
		}
		var code byte
		var properties *packets.Properties
		switch p := packet.Content.(type) {
		case *packets.Connack:
			code, properties = p.ReasonCode, p.Properties
		case *packets.Puback:
			code, properties = p.ReasonCode, p.Properties
		case *packets.Disconnect:
			return fmt.Errorf("disconnected with %#x: %s", p.ReasonCode, p.Properties.ReasonString)
		default:
			continue
		}
		if c.inFlight--; code >= packets.PubackUnspecifiedError {
			return fmt.Errorf("refused with %#x: %s", code, properties.ReasonString)
		}
	}
	return nil
}

// AwaitEnd waits until the cluster ends the connection, and returns the reason.
func (c *Conn) AwaitEnd() error { return c.await(-1) }

func (c *Conn) start(topic string, payload []byte) error {
	c.packetID, c.inFlight = c.packetID%math.MaxUint16+1, c.inFlight+1
	if err := c.write(&packets.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: c.packetID}); err != nil {
		return err
	}
	return c.await(window)
}

// Publish sends a value as JSON, and waits for the acknowledgement.
func (c *Conn) Publish(topic string, value any) error {
	payload, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return cmp.Or(c.start(topic, payload), c.await(0))
}

// Report sends a status.
func (c *Conn) Report(status edgeproto.Status) error {
	status.Protocol = edgeproto.Version
	return c.Publish(edgeproto.TopicStatus, status)
}

// Send sends messages in full batches, and waits for all acknowledgements.
func (c *Conn) Send(messages ...telemetry.Message) error {
	for i := range messages {
		if c.encoder.Add(&edgeproto.Message{Message: messages[i]}); !c.encoder.Full() && i < len(messages)-1 {
			continue
		}
		var frame []byte
		for rest := c.encoder.Finish(nil); len(rest) > 0; {
			frame, rest = c.encoder.AppendFrame(frame[:0], rest, c.Backlog)
			if err := c.start(edgeproto.TopicBatch, frame); err != nil {
				return err
			}
		}
	}
	return c.await(0)
}
