package apply

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// checkKeptSecrets refuses an edit that would show a stored secret, or could send one to another server.
func (s *step) checkKeptSecrets() error {
	hidden := slices.Collect(maps.Values(s.kind.embedded(s.Name, s.after)))
	for _, env := range slices.Sorted(maps.Keys(s.secrets.kept)) {
		if !slices.Contains(hidden, s.secrets.kept[env]) {
			return Invalid("spec", "the secret %s would no longer be hidden in its new place: move it back, or enter its value again", env)
		}
	}
	if len(s.secrets.keptFields) == 0 {
		return nil
	}
	before, _ := decode(s.before).(map[string]any)
	after, _ := decode(s.after).(map[string]any)
	for _, f := range s.kind.Fields {
		if !slices.Contains(s.kind.store.Harmless, f.Name) && !reflect.DeepEqual(before[f.Name], after[f.Name]) {
			return Invalid("spec."+f.Name, "a change of %s could send the stored secrets elsewhere: enter %s again", f.Name, strings.Join(s.secrets.keptFields, ", "))
		}
	}
	return nil
}

// explainWithheld repeats a refused edit with placeholders for its secrets, so that the error can quote the spec.
func explainWithheld(ctx context.Context, documents *settings.Settings, session Session, req *v1.ApplyRequest, withheld error) error {
	session.Mode = Blind
	ctx, tx := documents.Begin(ctx)
	p := &plan{ApplyRequest: req, Session: session, documents: documents, tx: tx}
	if err := p.run(ctx); errors.Is(err, v1.ErrInvalid) {
		return err
	}
	return withheld
}
