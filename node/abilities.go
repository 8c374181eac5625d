package node

import (
	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/backend"
	"github.com/sluice-iot/sluice/auth/httpauth"
)

// abilities returns all abilities of the API.
func (n *node) abilities(services backend.SettingServices, guard *httpauth.Guard, probes *probes) api.Abilities {
	a := n.backend.Abilities(services)
	a.BackupReports = n.backups
	a.DecodedIngestor = announcingIngest{n}
	a.UnannouncedIngestor = announcingIngest{n}
	a.DeviceShadows = n.shadows
	a.FinalCounter = guardedCommands{n.commands, n}
	a.FitnessProbe = probes
	a.SiteTrust = n.sites
	a.ScopeGuard = guard
	a.SignatureGuard = guard
	a.StrictGuard = guard
	return a
}
