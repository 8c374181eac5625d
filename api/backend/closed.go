package backend

import "github.com/sluice-iot/sluice/cluster/meta"

// RequiredSettings returns the settings with which a new or restored cluster must begin. It may be nil.
func (o *Operator) RequiredSettings() map[string]meta.Documents {
	if o.InitClosed {
		return closedSettings()
	}
	return nil
}
