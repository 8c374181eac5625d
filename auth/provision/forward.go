// Package provision keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/identity/provision. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package provision

import (
	"crypto/x509"
	"log/slog"

	"github.com/sluice-iot/sluice/device/credentials"
	"github.com/sluice-iot/sluice/internal/control/identity/provision"
)

type (
	// Caller is [provision.Caller].
	Caller = provision.Caller
	// Claim is [provision.Claim].
	Claim = provision.Claim
	// Config is [provision.Config].
	Config = provision.Config
	// Deps is [provision.Deps].
	Deps = provision.Deps
	// Device is [provision.Device].
	Device = provision.Device
	// Error is [provision.Error].
	Error = provision.Error
	// Issued is [provision.Issued].
	Issued = provision.Issued
	// Login is [provision.Login].
	Login = provision.Login
	// Registered is [provision.Registered].
	Registered = provision.Registered
	// Service is [provision.Service].
	Service = provision.Service
	// Shards is [provision.Shards].
	Shards = provision.Shards
	// Template is [provision.Template].
	Template = provision.Template
	// Visitor is [provision.Visitor].
	Visitor = provision.Visitor
)

// Constants of the moved package.
const (
	CertificateID    = provision.CertificateID
	ClaimBytesMax    = provision.ClaimBytesMax
	ClaimsKind       = provision.ClaimsKind
	ClaimsMax        = provision.ClaimsMax
	RateDefault      = provision.RateDefault
	TemplateBytesMax = provision.TemplateBytesMax
	TemplatesKind    = provision.TemplatesKind
	TemplatesMax     = provision.TemplatesMax
)

// NewCode calls [provision.NewCode].
func NewCode() string { return provision.NewCode() }

// IsCode calls [provision.IsCode].
func IsCode(secret string) bool { return provision.IsCode(secret) }

// OfCode calls [provision.OfCode].
func OfCode(code string) credentials.Shown { return provision.OfCode(code) }

// ParseClaim calls [provision.ParseClaim].
func ParseClaim(id, text string) (c Claim, err error) { return provision.ParseClaim(id, text) }

// CheckClaim calls [provision.CheckClaim].
func CheckClaim(texts map[string]string, name string) error { return provision.CheckClaim(texts, name) }

// Of calls [provision.Of].
func Of(err error) *Error { return provision.Of(err) }

// New calls [provision.New].
func New(logger *slog.Logger, cfg Config, deps Deps) *Service {
	return provision.New(logger, cfg, deps)
}

// Showing calls [provision.Showing].
func Showing(device string, c *x509.Certificate) Caller { return provision.Showing(device, c) }

// ParseTemplate calls [provision.ParseTemplate].
func ParseTemplate(text string) (*Template, error) { return provision.ParseTemplate(text) }

// CheckTemplate calls [provision.CheckTemplate].
func CheckTemplate(texts map[string]string, name string) error {
	return provision.CheckTemplate(texts, name)
}
