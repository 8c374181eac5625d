package policy

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/auth"
)

// Stores reports whether a mapping may store the readings of any device from the client's messages on a topic.
func (r *Rights) Stores(topic string) bool {
	set := r.authorizer.set.Load()
	return set.stores && allows(r.viewOf(set).judge(auth.Store, topic).now)
}

// WritesUnlessDenied is Writes for a topic that Stores has allowed.
func (r *Rights) WritesUnlessDenied(device string) bool {
	return !r.Denies(auth.Publish, "devices/"+device+"/telemetry")
}

func (r *rule) stores() bool { return r.actions&bits(auth.Store) != 0 }

// builtIn returns the built-in rules beside some documents.
func builtIn(documents []document, strict bool) []*rule {
	const ownTopics = 1 // the index of devices/${device}/#
	rules := slices.Clone(own)
	for _, d := range documents {
		if !d.withoutOwnTopics {
			continue
		}
		if !d.dry || d.auto && strict {
			return slices.Delete(rules, ownTopics, ownTopics+1)
		}
		interim := *own[ownTopics]
		interim.interim = true
		rules[ownTopics] = &interim
	}
	return rules
}
