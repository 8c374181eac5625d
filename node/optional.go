package node

import (
	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/backend"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster/detector"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/ingest"
	"github.com/sluice-iot/sluice/mapping"
	"github.com/sluice-iot/sluice/pubsub"
	"github.com/sluice-iot/sluice/shard"
)

// The types that a node passes must satisfy these optional interfaces, or it would silently take a path that tests do not.
var (
	_ api.DeviceSorter          = (*backend.Backend)(nil)
	_ api.RetentionResumer      = (*backend.Backend)(nil)
	_ api.Publisher             = (*backend.Backend)(nil)
	_ broker.DisconnectReporter = (*ingest.Intake)(nil)
	_ broker.Pacer              = ingest.Paced{}
	_ broker.WillMapper         = (*mapping.Mapper)(nil)
	_ broker.Skipper            = (*mapping.Mapper)(nil)
	_ broker.Coverer            = (*mapping.Mapper)(nil)
	_ api.QuarantineReplayer    = (*backend.Backend)(nil)
	_ broker.Peeker             = (*mapping.Mapper)(nil)
	_ broker.Confirmer          = (*pubsub.Hub)(nil)
	_ broker.Reassigner         = (*pubsub.Hub)(nil)
	_ broker.Partitioner        = gatedReserved{}
	_ broker.Finisher           = gatedReserved{}
	_ detector.Resolver         = (*gossip.Gossip)(nil)
	_ shard.Resizer             = (*lateSessions)(nil)
)
