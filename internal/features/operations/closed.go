package operations

import (
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/identity"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
)

// RequiredSettings returns the settings with which a restored cluster must begin. It may be nil.
func (o *Operator) RequiredSettings() map[string]meta.Documents {
	if o.InitClosed {
		return identity.ClosedSettings()
	}
	return nil
}

// initialSettings returns the settings with which a new cluster must begin. It may be nil.
func (o *Operator) initialSettings() map[string]meta.Documents {
	if !o.CloseAPI && !o.CloseDevices {
		return o.RequiredSettings()
	}
	settings := identity.ClosedSettings()
	if !o.CloseAPI {
		delete(settings, access.Kind)
	}
	if !o.CloseDevices {
		delete(settings, devices.Settings)
	}
	return settings
}
