// Package devices keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/identity/devices. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package devices

import (
	"log/slog"

	"github.com/sluice-iot/sluice/internal/control/identity/devices"
)

type (
	// Done is [devices.Done].
	Done = devices.Done
	// Expeller is [devices.Expeller].
	Expeller = devices.Expeller
	// FunctionConfig is [devices.FunctionConfig].
	FunctionConfig = devices.FunctionConfig
	// Login is [devices.Login].
	Login = devices.Login
	// LoginConfig is [devices.LoginConfig].
	LoginConfig = devices.LoginConfig
	// Mode is [devices.Mode].
	Mode = devices.Mode
	// Refusal is [devices.Refusal].
	Refusal = devices.Refusal
	// Registry is [devices.Registry].
	Registry = devices.Registry
	// Shards is [devices.Shards].
	Shards = devices.Shards
	// TokensConfig is [devices.TokensConfig].
	TokensConfig = devices.TokensConfig
)

// Constants of the moved package.
const (
	Learn    = devices.Learn
	Off      = devices.Off
	Required = devices.Required
	Settings = devices.Settings
)

// ParseMode calls [devices.ParseMode].
func ParseMode(text string) (Mode, error) { return devices.ParseMode(text) }

// NewLogin calls [devices.NewLogin].
func NewLogin(logger *slog.Logger, r *Registry, cfg LoginConfig) *Login {
	return devices.NewLogin(logger, r, cfg)
}

// Check calls [devices.Check].
func Check(texts map[string]string, name string) error { return devices.Check(texts, name) }
