package manifest

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func modelFile(m edgeproto.Model) string { return fmt.Sprintf("%s/%d", m.Name, m.Version) }

// SplitAnalytics returns the files of the part Analytics. Members that are large and change independently get their own.
func SplitAnalytics(a edgeproto.Analytics) (Files, error) {
	files, models := Files{}, slices.Clone(a.Models)
	for i, m := range models {
		if len(m.File) > 0 {
			files[modelFile(m)], models[i].File = string(m.File), nil
		}
	}
	rest := a
	rest.Rules, rest.Devices, rest.Models = nil, nil, nil
	for name, members := range map[string]edgeproto.Analytics{Main: rest, "rules": {Rules: a.Rules}, "devices": {Devices: a.Devices}, "models": {Models: models}} {
		encoded, err := json.Marshal(members)
		if err != nil {
			return nil, fmt.Errorf("encode the analytics: %w", err)
		}
		if string(encoded) != "{}" {
			files[name] = string(encoded)
		}
	}
	return files, nil
}

// JoinAnalytics reverses SplitAnalytics.
func JoinAnalytics(files Files) (a edgeproto.Analytics, err error) {
	for _, name := range []string{"rules", "devices", "models", Main} {
		if text, ok := files[name]; ok {
			if err := json.Unmarshal([]byte(text), &a); err != nil {
				return a, fmt.Errorf("decode the analytics: %w", err)
			}
		}
	}
	for i, m := range a.Models {
		if file, ok := files[modelFile(m)]; ok {
			a.Models[i].File = []byte(file)
		}
	}
	return a, nil
}
