package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestDeviceRotatesItsCertificateAsAtAWS(t *testing.T) {
	testcluster.Simulate(t, testDeviceRotatesItsCertificateAsAtAWS)
}

func testDeviceRotatesItsCertificateAsAtAWS(t *testing.T) {
	_, n, _ := secureNode(t)
	aws := tlstest.New(t)
	runAsOwner(t, n, "template", "set", "rotate", fileWith(t, `{"Parameters":{"Name":{"Type":"String"}},"Resources":{"thing":{"Type":"AWS::IoT::Thing","Properties":{"ThingName":{"Ref":"Name"}}}}}`))
	runAsOwner(t, n, "policy", "set", "rotate", fileWith(t, `rules: [{allow: [publish, subscribe], topics: ["$aws/certificates/#", "$aws/provisioning-templates/rotate/#"]}]`))
	for format, codec := range map[string]struct {
		write func(any) ([]byte, error)
		read  func([]byte, any) error
	}{"json": {json.Marshal, json.Unmarshal}, "cbor": {cbor.Marshal, cbor.Unmarshal}} {
		id := "lamp-" + format
		aws.IssueAs(id, func(x *x509.Certificate) { x.Subject.CommonName = "AWS IoT Certificate" })
		runAsOwner(t, n, "device", "register", id, "--certificate", aws.Path(id+".pem"))
		certificate := aws.Client(id).Certificates[0]
		for _, operation := range []string{"create", "create-from-csr"} {
			c, got := connectTLS(t, n, id, "", certificate)
			ask := func(topic string, request map[string]any, verdict string) (answer struct{ CertificatePem, PrivateKey, CertificateOwnershipToken, ThingName string }) {
				t.Helper()
				payload, err := codec.write(request)
				if err == nil {
					_, err = c.Publish(t.Context(), &paho.Publish{Topic: topic + "/" + format, QoS: 1, Payload: payload})
				}
				if err != nil {
					t.Fatal(err)
				}
				if m := nextMessage(t, got); !strings.HasSuffix(m.Topic, verdict) || codec.read(m.Payload, &answer) != nil {
					t.Fatalf("%s: %q, want %s", m.Topic, m.Payload, verdict)
				}
				return answer
			}
			csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, certificate.PrivateKey)
			if err != nil {
				t.Fatal(err)
			}
			made := ask("$aws/certificates/"+operation, map[string]any{"certificateSigningRequest": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr}))}, "accepted")
			register := func(name, verdict string) string {
				return ask("$aws/provisioning-templates/rotate/provision", map[string]any{"certificateOwnershipToken": made.CertificateOwnershipToken, "parameters": map[string]string{"Name": name}}, verdict).ThingName
			}
			register("door", "rejected")
			if name := register(id, "accepted"); name != id {
				t.Errorf("%s: thing %q", id, name)
			}
			if made.PrivateKey == "" {
				block, _ := pem.Decode([]byte(made.CertificatePem))
				certificate = tls.Certificate{Certificate: [][]byte{block.Bytes}, PrivateKey: certificate.PrivateKey}
			} else if certificate, err = tls.X509KeyPair([]byte(made.CertificatePem), []byte(made.PrivateKey)); err != nil {
				t.Fatal(err)
			}
		}
		connectTLS(t, n, id, "", certificate)
	}
}
