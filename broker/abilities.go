package broker

import "github.com/sluice-iot/sluice/internal/lib/ability"

// Abilities extend the interfaces that a broker uses, which cannot gain methods. A field that is nil is taken from the named
// value, if that has the methods. Otherwise the broker lacks the ability.
type Abilities struct {
	Addresser          Addresser          // of Config.Mailboxes
	Coverer            Coverer            // of Config.Mapper
	DeviceTopicMapper  DeviceTopicMapper  // of Config.Mapper
	Peeker             Peeker             // of Config.Mapper
	Skipper            Skipper            // of Config.Mapper
	WillMapper         WillMapper         // of Config.Mapper
	Finisher           Finisher           // of Config.Reserved
	Partitioner        Partitioner        // of Config.Reserved
	DisconnectReporter DisconnectReporter // of the Ingest
	Pacer              Pacer              // of the Ingest
	AckDeferrer        ackDeferrer        // of the Cluster
	Confirmer          Confirmer          // of the Cluster
	Reassigner         Reassigner         // of the Cluster
}

func newAbilities(cfg *Config, ingest Ingest, cluster Cluster) Abilities {
	a := cfg.Abilities
	a.Addresser = ability.Of(a.Addresser, cfg.Mailboxes)
	a.Coverer = ability.Of(a.Coverer, cfg.Mapper)
	a.DeviceTopicMapper = ability.Of(a.DeviceTopicMapper, cfg.Mapper)
	a.Peeker = ability.Of(a.Peeker, cfg.Mapper)
	a.Skipper = ability.Of(a.Skipper, cfg.Mapper)
	a.WillMapper = ability.Of(a.WillMapper, cfg.Mapper)
	a.Finisher = ability.Of(a.Finisher, cfg.Reserved)
	a.Partitioner = ability.Of(a.Partitioner, cfg.Reserved)
	a.DisconnectReporter = ability.Of(a.DisconnectReporter, ingest)
	a.Pacer = ability.Of(a.Pacer, ingest)
	a.AckDeferrer = ability.Of(a.AckDeferrer, cluster)
	a.Confirmer = ability.Of(a.Confirmer, cluster)
	a.Reassigner = ability.Of(a.Reassigner, cluster)
	return a
}
