package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// InvitationRequest is the body of POST /api/v1/invitations.
type InvitationRequest struct {
	Node    telemetry.NodeID `json:"node" example:"n3"`
	Expires string           `json:"expires" example:"1h" doc:"validity period, 1m to 7d"`
}

// Invitation lets a machine become a node.
type Invitation struct {
	Token string `json:"token" doc:"join token for sluice node --join; shown only once"`
}

// AuthorityInfo answers GET /api/v1/authority.
type AuthorityInfo struct {
	Nodes   []Issuer `json:"nodes" nullable:"false" doc:"CAs for node certificates, trusted by devices, users and nodes. All are trusted; the first issues certificates"`
	Devices []Issuer `json:"devices" nullable:"false" doc:"CAs for device certificates"`
}

// Issuer is the certificate of an authority.
type Issuer struct {
	Name        string `json:"name" example:"CN=Sluice nodes 7K2QX4MA"`
	Expires     Time   `json:"expires"`
	Certificate string `json:"certificate" doc:"PEM certificate chain"`
}

// AuthorityRequest is the body of POST /api/v1/authority.
type AuthorityRequest struct {
	Nodes   *OwnAuthority `json:"nodes,omitempty" doc:"existing CA for node certificates; generated if omitted"`
	Devices *OwnAuthority `json:"devices,omitempty" doc:"existing CA for device certificates; generated if omitted"`
}

// ReplacementRequest is the body of POST /api/v1/authority/replacement.
type ReplacementRequest struct {
	Step  string `json:"step" enum:"begin,switch,finish" doc:"begin: add the new CA so that clients can trust it; switch: issue from it and renew node certificates; finish: remove the old CA"`
	Force bool   `json:"force,omitempty" doc:"switch although gateways have missed the new CA"`
	AuthorityRequest
}

// OwnAuthority is an authority that the operator has.
type OwnAuthority struct {
	Certificate string `json:"certificate" doc:"PEM certificate, followed by its chain up to a trusted root"`
	Key         string `json:"key" doc:"unencrypted PEM private key"`
}
