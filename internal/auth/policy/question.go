package policy

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the name of the documents among the settings of the cluster.
const Kind = "policies"

// DocumentsMax is how many there may be.
const DocumentsMax = 256

// Describe counts the rules of a document, and says whether it runs dry.
func Describe(text string) (rules int, dry bool) {
	d, _ := parse("", text) // it was checked
	return len(d.rules), d.dry
}

// Auto reports whether a document has dry_run: auto, and so is in force whenever another one is, or logins are required.
func Auto(text string) bool {
	d, _ := parse("", text) // Check reports the mistakes
	return d.auto
}

// Open says how far clients are free: there is no document (none), or none that is in force (dry).
func Open(texts map[string]string) (none, dry bool) {
	for _, text := range texts {
		if _, d := Describe(text); !d {
			return false, false
		}
	}
	return len(texts) == 0, len(texts) > 0
}

// Question reads what [Set.Explain] is to be asked: client is the identity unless it is given, address may be empty.
func Question(identity, client, address, action, topic string) (who auth.Client, a auth.Action, err error) {
	who = auth.Client{Identity: identity, ID: cmp.Or(client, identity)}
	if telemetry.ValidDeviceID(identity) {
		who.Device = identity
	}
	actions := append(auth.Actions[:], auth.Store.String())
	i := slices.Index(actions, action)
	if i < 0 {
		return who, 0, fmt.Errorf("unknown action %q: use %s", action, strings.Join(actions, ", "))
	}
	if a = auth.Action(i); a != auth.Connect && topic == "" {
		return who, a, errors.New("the topic is missing")
	}
	if address != "" {
		if who.Address, err = netip.ParseAddr(address); err != nil {
			return who, a, fmt.Errorf("invalid address %q: use the form 10.1.2.3", address)
		}
	}
	return who, a, nil
}
