package node

import (
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// sealed encrypts those documents of a kind that have secrets.
func (n *node) sealed(kind settings.Kind, hasSecrets func(text string) bool) settings.Kind {
	kind.Keys = n.settingsKeys()
	kind.HasSecrets = hasSecrets
	return kind
}

func (n *node) templateHasSecrets(text string) bool {
	fields := kinds.SecretFieldsOf(n.meta.State())
	return fields.Text(text, provision.DeclaredSecrets(text, fields), redact.Hide) != text
}
