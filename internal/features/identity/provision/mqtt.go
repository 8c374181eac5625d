package provision

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// Login lets MQTT clients in that have a claim, and has another one decide about the others.
type Login struct {
	*devices.Login
	Service *Service
}

// Authenticate implements broker.Authenticator.
func (l Login) Authenticate(ctx context.Context, c broker.Credentials) (broker.Identity, error) {
	id := ""
	user, _, _ := strings.Cut(c.Username, "?") // what SDKs put behind it is for statistics
	for _, secret := range []string{string(c.Password), user} {
		if IsCode(secret) {
			if id = l.Service.Claimed(OfCode(secret)); id == "" {
				return broker.Identity{}, l.Refuse(ctx, &c, "unknown claim code: it was revoked or is incomplete", "", "create a new one: sluice claim create")
			}
		}
	}
	if id == "" && c.TLS != nil && len(c.TLS.PeerCertificates) > 0 {
		chain := c.TLS.PeerCertificates
		if id = l.Service.Claimed(credentials.OfCertificate(chain[0].Raw)); id != "" {
			if why := l.Service.ended(chain); why != "" {
				return broker.Identity{}, l.Refuse(ctx, &c, "the certificate of claim "+id+" is not valid: "+why, "", "create a new claim: sluice claim create")
			}
		}
	}
	if id == "" {
		return l.Login.Authenticate(ctx, c)
	}
	if _, err := l.Service.claim(Caller{Claim: id}); err != nil {
		return broker.Identity{}, l.Refuse(ctx, &c, err.Error(), err.Error(), "create a new claim: sluice claim create")
	}
	return broker.Identity{Name: credentials.ClaimKey(id), Claim: id}, nil
}

// The topics of AWS IoT Core.
const (
	certificateTopics = "$aws/certificates/"
	templateTopics    = "$aws/provisioning-templates/"
)

// Visitor are the rights of an MQTT client with a claim: to ask for a certificate, and for what a template makes of it.
// Which template that may be, the Service says, with the reason.
type Visitor struct{}

// Allow implements broker.Rights.
func (Visitor) Allow(action auth.Action, topic string) bool {
	switch action {
	case auth.Connect:
		return true
	case auth.Retain:
		return false
	}
	return strings.HasPrefix(topic, certificateTopics) || strings.HasPrefix(topic, templateTopics)
}

// Writes implements broker.Rights.
func (Visitor) Writes(string) bool { return false }

// Confirm implements broker.Rights.
func (Visitor) Confirm() {}

// Close implements broker.Rights.
func (Visitor) Close() {}

// question is all that devices ask with. Other members are ignored.
type question struct {
	Request    string            `json:"certificateSigningRequest"`
	Token      string            `json:"certificateOwnershipToken"`
	Parameters map[string]string `json:"parameters"`
}

// format is how a device writes.
type format struct {
	name  string
	read  func([]byte, any) error
	write func(any) ([]byte, error)
}

var formats = []format{
	{"json", json.Unmarshal, nil}, // awsiot writes it
	{"cbor", lenient().Unmarshal, cbor.Marshal},
}

func lenient() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 8, MaxMapPairs: 2 * parametersMax, MaxArrayElements: 2 * parametersMax}.DecMode()
	if err != nil {
		panic(err) // options that do not exist
	}
	return m
}

func (f *format) question(payload []byte) (q question, err error) {
	if len(payload) == 0 {
		return q, nil
	}
	if err := f.read(payload, &q); err != nil {
		return q, invalid(fmt.Errorf("invalid %s payload: %w", strings.ToUpper(f.name), err))
	}
	return q, nil
}

// Serve answers devices on the topics of AWS IoT Core.
func (s *Service) Serve(aws *awsiot.Service) {
	create := func(ctx context.Context, r *awsiot.Request, _ *question) (any, error) {
		return s.Create(ctx, caller(r), nil)
	}
	fromRequest := func(ctx context.Context, r *awsiot.Request, q *question) (any, error) {
		if q.Request == "" {
			return nil, invalid(errors.New("certificateSigningRequest is missing"))
		}
		return s.Create(ctx, caller(r), []byte(q.Request))
	}
	register := func(ctx context.Context, r *awsiot.Request, q *question) (any, error) {
		return s.Register(ctx, caller(r), r.Value("template"), q.Token, q.Parameters)
	}
	for i := range formats {
		f := &formats[i]
		aws.Handle(certificateTopics+"create/"+f.name, s.answer(f, create))
		aws.Handle(certificateTopics+"create-from-csr/"+f.name, s.answer(f, fromRequest))
		aws.Handle(templateTopics+"{template}/provision/"+f.name, s.answer(f, register))
	}
}

func (s *Service) answer(f *format, do func(context.Context, *awsiot.Request, *question) (any, error)) awsiot.Handler {
	return func(ctx context.Context, r *awsiot.Request) error {
		if !r.Hears() {
			return &broker.Refusal{Code: 0x83, Reason: "the response cannot be delivered: over HTTP, use POST /api/v1/provision"}
		}
		q, err := f.question(r.Payload)
		var out any
		if err == nil {
			out, err = do(ctx, r, &q)
		}
		send := r.Accept
		if err != nil {
			e := Of(err)
			s.logger.Info("device provisioning failed", "client", r.Client.ID, "topic", r.Topic, "err", e)
			out, send = e, r.Reject
		}
		if f.write != nil {
			if out, err = f.write(out); err != nil {
				return err
			}
		}
		return send(out)
	}
}

// caller is who has sent a request.
func caller(r *awsiot.Request) Caller {
	who := Caller{Claim: r.Client.Claim}
	if c := r.Certificate(); who.Claim == "" && r.Client.Device != "" && c != nil {
		who = Showing(r.Client.Device, c)
	}
	who.Client, who.From = r.Client.ID, r.Client.Address.String()
	return who
}
