package alerts

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// Notifications manages receivers and silences. Its methods return ErrInvalid for an invalid request, and
// ErrNotFound for an unknown name or id. No result or error has a secret.
type Notifications interface {
	Receivers(ctx context.Context) ([]v1.Receiver, error)
	PutReceiver(ctx context.Context, name string, req v1.ReceiverRequest) (v1.Receiver, error)
	RemoveReceiver(ctx context.Context, name string) error
	// TestReceiver reports a failed delivery in its result.
	TestReceiver(ctx context.Context, name string) (v1.ReceiverTest, error)
	Silences(ctx context.Context) ([]v1.Silence, error)
	CreateSilence(ctx context.Context, user string, req v1.SilenceRequest) (v1.Silence, error)
	RemoveSilence(ctx context.Context, id string) error
}

// receiverBodyBytesMax leaves room for a template and CA certificates.
const receiverBodyBytesMax = 128 << 10

func (s *routes) notificationRoutes() {
	n := s.Notifications
	s.receiverRoutes(n)
	s.silenceRoutes(scopedSilences{n, s.service})
}

func (s *routes) receiverRoutes(n Notifications) {
	const path = "/api/v1/receivers"
	name := []*huma.Param{httpapi.PathParam("name", "receiver name")}
	c := httpapi.Collection{Server: s.Server, Path: path, Noun: "receiver", Kind: "receiver", Role: rbac.Admin, BytesMax: receiverBodyBytesMax}
	httpapi.ListRoute(c, "List notification receivers and their delivery status, without secrets", n.Receivers,
		func(l []v1.Receiver) v1.ReceiverList { return v1.ReceiverList{Receivers: l} })
	const secrets = "url, headers, template, secret and password are write-only. If all are omitted, an existing receiver keeps them, " +
		"provided that type, server, tls, ca and username are unchanged."
	httpapi.SetRoute(c, "Create or replace a notification receiver", secrets, func(ctx context.Context, name string, req v1.ReceiverRequest) (v1.Receiver, error) {
		r, err := n.PutReceiver(ctx, name, req)
		if err == nil {
			httpapi.AuditDetails(ctx, map[string]string{"type": r.Type, "destination": r.Destination, "match": r.Match.String()})
		}
		return r, err
	})
	httpapi.DeleteRoute(c, "Delete a receiver and its undelivered notifications", n.RemoveReceiver)
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "test-receiver", Method: http.MethodPost, Path: path + "/{name}/test", Summary: "Send a test notification and return the receiver's response",
		Parameters: name, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.ReceiverTest, error) {
		return n.TestReceiver(ctx, p.Path("name"))
	})
}

func (s *routes) silenceRoutes(n Notifications) {
	const path = "/api/v1/silences"
	httpapi.ListRoute(httpapi.Collection{Server: s.Server, Path: path}, "List active and scheduled silences", n.Silences,
		func(l []v1.Silence) v1.SilenceList { return v1.SilenceList{Silences: l} })
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "create-silence", Method: http.MethodPost, Path: path, Summary: "Hold back the notifications of matching alerts", DefaultStatus: http.StatusCreated,
		Description: "Alerts that are still open when the silence ends are sent then.",
	}, func(ctx context.Context, req *v1.SilenceRequest) (v1.Silence, error) {
		made, err := n.CreateSilence(ctx, httpapi.UserOf(ctx), *req)
		if err == nil {
			httpapi.AuditDetails(ctx, map[string]string{"id": made.ID, "match": made.Match.String(), "starts": made.Starts.String(), "ends": made.Ends.String(), "comment": made.Comment})
		}
		return made, err
	})
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "remove-silence", Method: http.MethodDelete, Path: path + "/{id}", Summary: "End a silence", Parameters: []*huma.Param{httpapi.PathParam("id", "silence id")},
	}, func(ctx context.Context, p *httpapi.Params) error { return n.RemoveSilence(ctx, p.Path("id")) })
}
