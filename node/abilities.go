package node

import (
	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/backend"
	"github.com/sluice-iot/sluice/auth/httpauth"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/ingest"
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

func (n *node) brokerAbilities() broker.Abilities {
	hub := withholdingHub{n.pubsub, n}
	reserved := gatedReserved{n.aws, &n.resizing.requests}
	a := broker.Abilities{
		Addresser: n.commands,
		Coverer:   n.mapper, DeviceTopicMapper: n.mapper, Peeker: n.mapper, Skipper: n.mapper, WillMapper: n.mapper,
		Finisher: reserved, Partitioner: reserved,
		AckDeferrer: hub, Confirmer: hub, Reassigner: hub,
		DisconnectReporter: n.intake,
	}
	if n.cfg.MQTT.CommitTarget > 0 {
		a.Pacer = ingest.Paced{Intake: n.intake}
	}
	return a
}
