package devices

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Settings is the kind of the settings that have the mode, and the name of their only document.
const Settings = "device-logins"

// Check says what is wrong with the setting.
func Check(texts map[string]string, name string) error {
	_, err := ParseMode(texts[name])
	return err
}

// Use puts the setting in force. Once credentials are required, connections end that have shown none.
func (l *Login) Use(texts map[string]string, b *broker.Broker) error {
	m, err := ParseMode(texts[Settings])
	if err != nil {
		return err // the mode stays as it is
	}
	l.learnsUsers.Store(texts[Settings] == LearnUsers)
	l.SetMode(m)
	if m == Required && b != nil {
		expelAll(b, func(id broker.Identity) bool { return id.Unproven() && l.Mode() == Required })
	}
	return nil
}

// expelAll ends connections, and those whose CONNECT was decided before and is late.
func expelAll(b *broker.Broker, whom func(broker.Identity) bool) {
	b.Expel(whom)
	time.AfterFunc(expelFor, func() { b.Expel(whom) })
}

// UseAuthorities puts the authorities of customers in force. Connections end whose certificates have been revoked.
func (l *Login) UseAuthorities(texts map[string]string, b *broker.Broker) error {
	err := l.Authorities.Use(texts)
	if gone := l.Authorities.Withdrawn(); len(gone) > 0 && b != nil {
		expelAll(b, func(id broker.Identity) bool {
			return id.Terms != nil && id.Terms.Number != 0 && (gone[id.Terms.Number] || gone[trust.IssuerOf(id.Terms.Number)])
		})
	}
	return err
}

// Run keeps the keys of whoever signs tokens up to date, until ctx ends.
func (l *Login) Run(ctx context.Context) {
	if v := l.cfg.Tokens.Verifier; v != nil {
		v.Run(ctx)
	}
}

// Troubles say what operators of the cluster have to do.
func (l *Login) Troubles() []string { return l.Authorities.Troubles(clock.Now()) }

// OwnTroubles are those of this node.
func (l *Login) OwnTroubles() (out []string) {
	if l.cfg.Tokens.Verifier != nil {
		out = append(out, l.cfg.Tokens.Verifier.Troubles()...)
	}
	if l.cfg.Function.Function != nil {
		out = append(out, l.cfg.Function.Troubles()...)
	}
	if l.Mode() == Off && (l.cfg.Tokens.Issuer || l.cfg.Function.Function != nil) {
		out = append(out, "mqtt.auth is set, but device authentication is off: enable it with sluice device logins required (or learn first)")
	}
	return out
}
