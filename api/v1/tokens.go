package v1

import (
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// TokenRequest is the body of POST /api/v1/tokens.
type TokenRequest struct {
	Name    string    `json:"name" example:"telegraf"`
	Role    rbac.Role `json:"role" enum:"telemetry,viewer,operator,admin"`
	Expires string    `json:"expires" example:"90d" doc:"validity period, 1m to 3660d"`
	AWS     bool      `json:"aws,omitempty" required:"false" doc:"the token is also the secret access key for requests with AWS Signature Version 4"`

	Scope *rbac.Scope `json:"scope,omitempty" doc:"limits the role to some actions or device groups"`
}

// Token describes a token without its secret.
type Token struct {
	Name        string    `json:"name"`
	Role        rbac.Role `json:"role"`
	Created     Time      `json:"created"`
	Expires     Time      `json:"expires"`
	LastUsed    string    `json:"last_used,omitempty" example:"2026-01-23" doc:"day of last use, in UTC; absent if never used"`
	AccessKeyID string    `json:"aws_access_key_id,omitempty" doc:"present if the token is also a secret access key"`

	Scope *rbac.Scope `json:"scope,omitempty"`
}

// NewToken is a token when it is made, and never again.
type NewToken struct {
	Token
	Secret string `json:"token" doc:"value to send as Authorization: Bearer; shown only once"`
}

// TokenList answers GET /api/v1/tokens.
type TokenList struct {
	Tokens []Token `json:"tokens" nullable:"false"`
}
