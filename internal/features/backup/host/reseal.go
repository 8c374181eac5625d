package host

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// checkSealed refuses a restore that would lose settings which are encrypted as a whole, and describes all that become unusable.
// Access keys and receivers do not stop a restore, because they never have in a release. It changes q.Sealed.
func checkSealed(secrets []string, q *transfer.Restore) (unusable []string, _ error) {
	keys := append(secretbox.Keyring(secrets), q.Secret)
	_, err := authority.Open(q.Authority, []byte(q.Secret))
	proven := q.Secret != "" && err == nil // with the right secret, a remaining document was unusable in the old cluster too
	var lost []string
	for _, kind := range slices.Sorted(maps.Keys(q.Sealed)) {
		for _, text := range q.Sealed[kind] {
			if _, err := (secretbox.Keyring{q.Secret}).OpenWhole(text); err == nil && secretbox.IsWhole(text) {
				proven = true
			}
			if _, err := keys.OpenWhole(text); err != nil {
				lost = append(lost, describeKind(kind))
			}
		}
	}
	if len(lost) > 0 && !proven && !q.SecretLost {
		return nil, conflict("the backup has %s that are encrypted with another cluster.secret: pass the old cluster's secret with --secret-file, "+
			"or use --without-authority, which leaves them unusable", strings.Join(slices.Compact(lost), " and "))
	}
	return reseal(keys, q.Sealed), nil
}

func describeKind(kind string) string {
	if kind == devices.VaultKind {
		return "pre-shared keys"
	}
	return kind
}

// reseal encrypts the secrets of all settings with the first key, and names those that no key decrypts.
func reseal(keys secretbox.Keyring, settings transfer.Settings) (notes []string) {
	tokens := settings[token.Kind]
	for _, name := range slices.Sorted(maps.Keys(tokens)) {
		var err error
		if tokens[name], err = token.Keyring(keys).Reseal(tokens[name]); errors.Is(err, token.ErrSealed) {
			notes = append(notes, fmt.Sprintf("the AWS access key of token %s is unusable: %v", name, err))
		}
	}
	receivers := settings[alertlog.ReceiversSettings]
	for _, name := range slices.Sorted(maps.Keys(receivers)) {
		var err error
		if receivers[name], err = keys.Reseal(receivers[name]); err != nil {
			notes = append(notes, fmt.Sprintf("receiver %s is unusable: %v; create it again with `sluice notify set`", name, err))
		}
	}
	return append(notes, resealWhole(keys, settings)...)
}

// resealWhole encrypts the settings that are encrypted as a whole with the first key, and names those that no key decrypts.
func resealWhole(keys secretbox.Keyring, settings map[string]map[string]string) (notes []string) {
	for _, kind := range slices.Sorted(maps.Keys(settings)) {
		texts := settings[kind]
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			if !secretbox.IsWhole(texts[name]) {
				continue
			}
			var err error
			if texts[name], err = keys.Reseal(texts[name]); err != nil {
				notes = append(notes, fmt.Sprintf("%s among the %s is unusable: %v; create it again, or give the nodes the old secret as cluster.other_secret", name, describeKind(kind), err))
			}
		}
	}
	return notes
}
