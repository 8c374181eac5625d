package node

import (
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/telemetry"
)

// offered returns a callback that shows telemetry from outside the broker to those who watch, and then calls done.
func (n *node) offered(p *telemetry.Publish, done func(telemetry.Result)) func(telemetry.Result) {
	if !n.tap.Active() || p.Derived != nil || p.Parsed != nil { // these have no payload
		return done
	}
	return func(r telemetry.Result) {
		e := tap.Ingested(p, &r)
		n.tap.Offer(&e)
		done(r)
	}
}
