package node

import (
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/ingest"
)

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
